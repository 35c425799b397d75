package secrettext

import (
	"encoding/base64"
	"regexp"
	"slices"
	"strings"
	"sync"
)

const (
	// minEncoded is the number of letters and digits from which a secret, or a line of one, is also found in an encoding.
	minEncoded = 8
	// maxEncoded is the size of the longest such secret or line, in bytes.
	maxEncoded = 4 << 10
)

// gap matches what stands between the letters and digits of a text: other characters, and their escapes in strings, URLs and HTML.
var gap = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?:\\+(?:u[[:xdigit:]]{4}|x[[:xdigit:]]{2}|[nrt])|%(?:25)*[[:xdigit:]]{2}|&#?\w{2,5};|[^[:alnum:]])+`)
})

// encoded finds the letters and digits of a text, whatever stands between them. Few texts have its longest word, so
// most patterns are never compiled.
type encoded struct {
	size    int
	longest string
	pattern func() *regexp.Regexp
}

// encodingsOf returns the patterns for a secret in Base64, and for each of its lines.
func encodingsOf(secret string) (all []encoded) {
	texts := inBase64(secret)
	for line := range strings.Lines(secret) { // a log has each on its own
		if !strings.HasPrefix(line, "-----") {
			texts = append(texts, line)
		}
	}
	for _, text := range texts {
		words := strings.Fields(gap().ReplaceAllString(text, " "))
		if size := len(strings.Join(words, "")); size >= minEncoded && len(text) <= maxEncoded {
			all = append(all, encoded{
				size, slices.MaxFunc(words, func(a, b string) int { return len(a) - len(b) }),
				sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(strings.Join(words, gap().String())) }),
			})
		}
	}
	return all
}

// inBase64 returns the characters that depend on the secret alone, for each of its three places within a longer text.
func inBase64(secret string) (texts []string) {
	for before := range min(3, len(secret)) {
		data := append(make([]byte, before), secret...)
		texts = append(texts, base64.RawStdEncoding.EncodeToString(data)[(before*4+2)/3:len(data)*4/3])
	}
	return texts
}
