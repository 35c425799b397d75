package dashboard

import (
	"regexp"
	"strings"
)

// credentials find a secret by what surrounds it. It is their group. A text that was cut ends with an ellipsis.
var credentials = func() []*regexp.Regexp {
	const (
		name   = `(?i)(?:pass(?:word|wd|phrase)|pwd|secret|token|signature|\bsig|(?:api|access|account|private|master|secret|encryption)[_-]?key)`
		quoted = `\\"(?:[^\\]|\\[^"])*(?:\\"|…$)|"(?:[^"\\]|\\.)*(?:"|…$)|'(?:[^'\\]|\\.)*(?:'|…$)`
	)
	return []*regexp.Regexp{
		regexp.MustCompile(`://[^\s/:"]*:((?:[^\s"\d]|\d+[^\s"\d/])[^\s"]*|\d+)(?:@|…$)`), // digits and a slash are a port
		regexp.MustCompile(`"\w+://[^\s/:"]*:([^"/@]* [^"/@]*)@`),                         // a URL that is quoted for its space
		regexp.MustCompile(`\b(?:nats|tls)://([^\s/:"@]+)@`),
		regexp.MustCompile(`\w:([^\s"]+)@(?:tcp|unix)\(`),     // MySQL
		regexp.MustCompile(`invalid port \\?":([^"\\]*)\\?"`), // what net/url says of a password with a slash
		regexp.MustCompile(name + `(?: ?= ?|\\?": ?)(` + quoted + `|\{[^}]*\}|[^\s;&"\\]+)`),
		regexp.MustCompile(name + `:([^\s:]\S*)`), // a struct or a map of Go
		regexp.MustCompile(`\b(?:Bearer|Basic) ([\w.~+/=-]{16,})`),
	}
}()

// mask replaces the credentials in a message with asterisks. Drivers quote their settings in errors, and the sidecar
// hides only those that come from a secret store.
func mask(text string) string {
	for _, pattern := range credentials {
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
