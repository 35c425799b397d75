package joinapi_test

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/baggage"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
)

func TestMarked(t *testing.T) {
	for header, want := range map[string]string{
		"dapr-session=ada":                  "ada",
		"a=b , dapr-session = ada ;p=1,c=d": "ada",
		"dapr-session=ada,dapr-session=bob": "ada",
		"a=dapr-session=ada":                "",
		"a=b;dapr-session=ada":              "",
		"Dapr-Session=ada":                  "",
		"":                                  "",
	} {
		assert.Equal(t, want, joinapi.Marked("x=y", header), header)
	}
	assert.Equal(t, "dapr-session=ada,a=b;p,c=d", joinapi.Mark("ada", "a=b;p, dapr-session=bob,", "c=d"))
}

func TestNameFor(t *testing.T) {
	for user, want := range map[string]string{`CORP\Ada.L`: "corp-ada-l", "_": "", strings.Repeat("a", 62) + " b": strings.Repeat("a", 62)} {
		assert.Equal(t, want, joinapi.NameFor(user))
	}
}

// FuzzBaggage compares the mark with what OpenTelemetry reads.
func FuzzBaggage(f *testing.F) {
	f.Add("Ada L", "a=b;p=1, dapr-session=bob")
	f.Add("-", " dapr-session\t=\tbob ;x,,")
	f.Fuzz(func(t *testing.T, user, header string) {
		name := joinapi.NameFor(user)
		if name == "" {
			return
		}
		require.NoError(t, joinapi.CheckName(name))
		marked := joinapi.Mark(name, header)
		require.Equal(t, name, joinapi.Marked(marked))
		require.Equal(t, marked, joinapi.Mark(name, marked))
		if parsed, err := baggage.Parse(marked); err == nil {
			require.Equal(t, name, parsed.Member(joinapi.BaggageKey).Value())
		}
	})
}

func framed(message string) []byte {
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(message))), message...)
}

func TestReadRequestRefuses(t *testing.T) {
	for message, want := range map[string]string{
		`{"version":2,"list":true}`:                    "version 2",
		`{"version":1}`:                                "exactly one",
		`{"version":1,"list":true,"end":{"name":"a"}}`: "exactly one",
		`{"version":1,"join":{"name":"a"}}`:            "id of the run",
		`{"version":1,"end":{"name":"a","by":"\n"}}`:   "printable",
		strings.Repeat(" ", 9000):                      "the limit is 8192",

		`{"version":1,"join":{"name":"a","run":"1","takeAll":true}}`: "--app-port",
	} {
		_, refusal := joinapi.ReadRequest(bytes.NewReader(framed(message)))
		require.NotNil(t, refusal, message)
		assert.Contains(t, refusal.Message, want)
	}
}

func FuzzReadRequest(f *testing.F) {
	f.Add(framed(`{"version":1,"join":{"name":"ada","user":"ada","host":"h","run":"1","protocol":"http","later":1}}`))
	f.Add(framed(`{"version":1,"end":{"name":"ada","by":"bob"}}`))
	f.Add([]byte{0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, data []byte) {
		r, refusal := joinapi.ReadRequest(bytes.NewReader(data))
		if refusal != nil {
			require.Contains(t, []joinapi.Code{joinapi.CodeMalformed, joinapi.CodeVersion}, refusal.Code)
			return
		}
		require.Len(t, slices.DeleteFunc([]bool{r.Join != nil, r.List, r.End != nil}, func(set bool) bool { return !set }), 1)
		if r.Join != nil {
			require.Regexp(t, `^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`, r.Join.Name)
			require.NotRegexp(t, `[\x00-\x1f\x7f]`, r.Join.User+r.Join.Host)
		}
	})
}
