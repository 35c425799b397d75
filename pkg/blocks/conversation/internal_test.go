package conversation

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
)

func TestScrub(t *testing.T) {
	for text, want := range map[string]string{
		"call +2222222222 or +44 20 7946 0958":                 "call <PHONE_NUMBER> or <PHONE_NUMBER>",
		"call (555) 123-4567 or 555-123-4567.":                 "call <PHONE_NUMBER> or <PHONE_NUMBER>.",
		"call +49 (30) 1234-5678, please":                      "call <PHONE_NUMBER>, please",
		"Ann.Lee+x@mail.example.com, hi":                       "<EMAIL_ADDRESS>, hi",
		"from 10.8.9.1 and 2001:db8:0:0:0:0:0:1, fe80::1":      "from <IP> and <IP>, <IP>",
		"card 4263 9826 4026 9299, 378282246310005":            "card <CREDIT_CARD>, <CREDIT_CARD>",
		"ssn 488-23-3729":                                      "ssn <US_SSN>",
		"DE89370400440532013000, GB29 NWBK 6016 1331 9268 19.": "<IBAN>, <IBAN>.",
		"isbn 0-306-40615-2":                                   "isbn <ISBN>",
		"P.O. Box 123, Reno, NV 89501 or zip 94105-1234":       "<PO_BOX>, Reno, NV <ZIP_CODE> or zip <ZIP_CODE>",
		"order 12345 costs 10000":                              "order 12345 costs 10000",
		"isbn 978-3-16-148410-0":                               "isbn <ISBN>",
		"mac 00:1B:44:11:3A:B7":                                "mac <MAC_ADDRESS>",
		"I live at 221 Baker Street, London":                   "I live at <STREET_ADDRESS>, London",
		"d41d8cd98f00b204e9800998ecf8427e":                     "<MD5_HEX>",
		"da39a3ee5e6b4b0d3255bfef95601890afd80709":             "<SHA1_HEX>",
		strings.Repeat("0f", 32):                               "<SHA256_HEX>",
		`{"to":"ann@example.com","at":"10:30"}`:                `{"to":"<EMAIL_ADDRESS>","at":"10:30"}`,
		"version 1.2.3, 12:30:45, 2026-12-21, 1000 + 2 = 3":    "version 1.2.3, 12:30:45, 2026-12-21, 1000 + 2 = 3",
		"order 4711 has 12 parts, std::vector, a@b":            "order 4711 has 12 parts, std::vector, a@b",
		"in 1990 we drove on a new road":                       "in 1990 we drove on a new road",
	} {
		require.Equal(t, want, scrub(text))
	}
}

// scrubUnfiltered searches the whole text for each pattern.
func scrubUnfiltered(text string) string {
	for _, p := range personal() {
		text = p.regexp.ReplaceAllString(text, "${kept}<"+p.name+">")
	}
	return text
}

// The seeds have the shortest match of each pattern.
func FuzzScrubSkipsNoMatch(f *testing.F) {
	shortest := []string{
		"a@b.cd", strings.Repeat("f", 64), strings.Repeat("F", 40), strings.Repeat("a", 32), "aa-bb-cc-dd-ee-ff", "1.2.3.4", "a::b",
		"GB29NWBKNWBKNWBK", "1-22-33-X", "978111X", "378282246310005", "488-23-3729", "+1222", "po box 1", "1 a st", "zip 12345",
	}
	for _, text := range shortest {
		require.NotEqual(f, text, scrubUnfiltered(text))
		f.Add(text)
	}
	f.Add(strings.Join(shortest, "\n") + "\r\n1\na st\n")
	f.Fuzz(func(t *testing.T, text string) { require.Equal(t, scrubUnfiltered(text), scrub(text)) })
}

func BenchmarkScrub(b *testing.B) {
	paragraph := strings.Repeat("The customer has asked about a late refund, and would like a call from us. ", 5) + "\n"
	text := strings.Repeat(strings.Repeat(paragraph, 4)+"Order 4711 of 12 May went to ann@example.com. "+paragraph, 100)
	for name, f := range map[string]func(string) string{"filtered": scrub, "unfiltered": scrubUnfiltered} {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(int64(len(text)))
			for b.Loop() {
				f(text)
			}
		})
	}
}

func TestScrubJSON(t *testing.T) {
	for text, want := range map[string]string{
		`{"b":1, "a":2}`: `{"b":1, "a":2}`,
		`{"to":["ann@example.com"],"phone":5551234567,"n":1.50}`: `{"n":1.50,"phone":"<PHONE_NUMBER>","to":["<EMAIL_ADDRESS>"]}`,
		`ann@example.com`: `<EMAIL_ADDRESS>`,
	} {
		require.Equal(t, want, scrubJSON(text))
	}
}

func TestCacheIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cache{ttl: time.Minute, responses: make(map[string]*runtimev1.ConversationResponseAlpha2)}
		respond := func(size int) *runtimev1.ConversationResponseAlpha2 {
			id := strings.Repeat("x", size)
			return &runtimev1.ConversationResponseAlpha2{ContextId: &id}
		}
		for i := range 40 {
			c.put(strconv.Itoa(i), respond(1<<20))
		}
		require.Len(t, c.responses, 15)
		require.NotNil(t, c.get("39"))
		require.Nil(t, c.get("0"))
		c.put("too large", respond(maxCached))
		require.Len(t, c.responses, 15)
		time.Sleep(time.Minute)
		require.Nil(t, c.get("39"))
		require.Empty(t, c.responses)
		require.Zero(t, c.size)
	})
}
