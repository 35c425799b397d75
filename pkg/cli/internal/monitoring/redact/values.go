package redact

import (
	"encoding/base64"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/hyperdapr/dapr/pkg/credential"
)

// maxEncoded is the size of the longest secret, or line of one, that is also found in an encoding, in bytes.
const maxEncoded = 4 << 10

// gap matches what stands between the letters and digits of a text: other characters, and their escapes in strings, URLs and HTML.
var gap = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?:\\+(?:u[[:xdigit:]]{4}|x[[:xdigit:]]{2}|[nrt])|%(?:25)*[[:xdigit:]]{2}|&#?\w{2,5};|[^[:alnum:]])+`)
})

// values finds known secrets, but never a part of one: an error repeats its argument, so its mask would confirm a guess.
// The zero value finds nothing.
type values struct {
	plain   *credential.Hider
	encoded []encoded
}

// encoded finds the letters and digits of a text, whatever stands between them. Few texts have its longest word, so
// most patterns are never compiled.
type encoded struct {
	size    int
	longest string
	pattern func() *regexp.Regexp
}

func valuesOf(secrets []string) (v values) {
	slices.Sort(secrets)
	numbered := map[string]string{}
	for i, secret := range slices.Compact(secrets) {
		numbered[strconv.Itoa(i)] = secret
		texts := inBase64(secret)
		for line := range strings.Lines(secret) { // a log has each on its own
			if !strings.HasPrefix(line, "-----") {
				texts = append(texts, line)
			}
		}
		for _, text := range texts {
			words := strings.Fields(gap().ReplaceAllString(text, " "))
			if size := len(strings.Join(words, "")); size >= minSecret && len(text) <= maxEncoded {
				v.encoded = append(v.encoded, encoded{
					size, slices.MaxFunc(words, func(a, b string) int { return len(a) - len(b) }),
					sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(strings.Join(words, gap().String())) }),
				})
			}
		}
	}
	v.plain = credential.NewHider(numbered, numbered)
	slices.SortStableFunc(v.encoded, func(a, b encoded) int { return b.size - a.size }) // one may contain another
	return v
}

// inBase64 returns the characters that depend on the secret alone, for each of its three places within a longer text.
func inBase64(secret string) (texts []string) {
	for before := range min(3, len(secret)) {
		data := append(make([]byte, before), secret...)
		texts = append(texts, base64.RawStdEncoding.EncodeToString(data)[(before*4+2)/3:len(data)*4/3])
	}
	return texts
}

func (v values) hide(text string) string {
	text = v.plain.Text(text)
	for _, e := range v.encoded {
		if strings.Contains(text, e.longest) {
			text = e.pattern().ReplaceAllLiteralString(text, hidden)
		}
	}
	return text
}
