// Package credential removes passwords, keys and tokens from messages.
package credential

import (
	"regexp"
	"strings"
	"sync"

	"github.com/hyperdapr/dapr/pkg/internal/security/secretname"
)

// forms find a secret by what surrounds it. It is their group. A text that was cut ends with an ellipsis.
var forms = sync.OnceValue(func() []*regexp.Regexp {
	const (
		name   = `(?i)` + secretname.InText
		equals = `(?: ?= ?|\\?": ?)`
		quoted = `\\"(?:[^\\]|\\[^"])*(?:\\"|…$)|"(?:[^"\\]|\\.)*(?:"|…$)|'(?:` + secretname.InText + `='[^']*'|[^'\\]|\\.)*(?:'|…$)`
		// A value goes on after what announces the next secret, which no later form would find without that.
		announced = `(?:Bearer|Basic) |` + secretname.InText + equals + `(?:` + quoted + `)?`
	)
	return []*regexp.Regexp{
		regexp.MustCompile(`://[^\s/:"]*:((?:[^\s"\d]|\d+[^\s"\d/])[^\s"]*|\d+)(?:@|…$)`), // digits and a slash are a port
		regexp.MustCompile(`"\w+://[^\s/:"]*:([^"/@]* [^"/@]*)@`),                         // a URL that is quoted for its space
		regexp.MustCompile(`\b(?:nats|tls)://([^\s/:"@]+)@`),
		regexp.MustCompile(`\w:([^\s"]+)@(?:tcp|unix)\(`),     // MySQL
		regexp.MustCompile(`invalid port \\?":([^"\\]*)\\?"`), // what net/url says of a password with a slash
		regexp.MustCompile(name + equals + `(` + quoted + `|\{[^}]*\}|(?:` + announced + `|[^\s;&"\\])+)`),
		regexp.MustCompile(name + `:((?:\[?(?:Bearer|Basic) )?[^\s:]\S*)`), // a struct or a map of Go
		regexp.MustCompile(`\b(?:Bearer|Basic) ([\w.~+/=-]{16,})`),
		regexp.MustCompile(`(?i)` + secretname.CompoundInText + equals + `(` + quoted + `)`), // only quotes show its end
	}
})

// Mask replaces what has the form of a credential with asterisks. It is for those who do not know the values.
func Mask(text string) string {
	for _, pattern := range forms() {
		var b strings.Builder
		end := 0
		for _, at := range pattern.FindAllStringSubmatchIndex(text, -1) {
			b.WriteString(text[end:at[2]] + "***")
			end = at[3]
		}
		text = b.String() + text[end:]
	}
	return text
}
