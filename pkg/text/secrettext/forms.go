package secrettext

import (
	"regexp"
	"strings"
	"sync"
)

// Placeholder takes the place of a secret, except where the caller supplies its own.
const Placeholder = "***"

// keys is a regular expression for JWTs and for keys that show their kind, also after an escaped line break. The key is
// its only group.
const keys = `(?:\b|\\n)(eyJ[\w-]{8,}\.[\w-]{8,}\.[\w-]*|(?:sk-|[sr]k_(?:live|test)_|gh[pousr]_|github_pat_|glpat-|xox[abprs]-|AKIA|AIza|hf_)[\w-]{16,})`

// forms find a secret by what surrounds it. It is their group. A text that was cut ends with an ellipsis.
var forms = sync.OnceValue(func() []*regexp.Regexp {
	const (
		name   = `(?i)` + NameInText
		equals = `(?: ?= ?|\\?": ?)`
		quoted = `\\"(?:[^\\]|\\[^"])*(?:\\"|…$)|"(?:[^"\\]|\\.)*(?:"|…$)|'(?:` + NameInText + `='[^']*'|[^'\\]|\\.)*(?:'|…$)`
		// A value goes on after what announces the next secret, which no later form would find without that.
		announced = `(?:Bearer|Basic) |` + NameInText + equals + `(?:` + quoted + `)?`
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
		regexp.MustCompile(`(?i)` + CompoundNameInText + equals + `(` + quoted + `)`), // only quotes show its end
	}
})

var (
	// longForms are secrets of several words. They come before Mask, which would hide one word as the value of a
	// name, and so leave the others unrecognized.
	longForms = sync.OnceValue(func() []*regexp.Regexp {
		return []*regexp.Regexp{
			regexp.MustCompile(`(?s)-----BEGIN [A-Z ]*PRIVATE KEY-----(.+?)(?:-----END|$)`),
			regexp.MustCompile(`(?i)cookie: +((?:[^\s;]+; *)+[^\s;]+)`),
		}
	})
	// outputForms adds to Mask what apps print, and keys that show their kind. The secret is the group.
	outputForms = sync.OnceValue(func() []*regexp.Regexp {
		return []*regexp.Regexp{
			regexp.MustCompile(`^\s*([A-Za-z0-9+/]*[G-Zg-z+/][A-Za-z0-9+/]{55,}={0,2})\s*$`), // a line of a private key in a log
			regexp.MustCompile(keys),
			regexp.MustCompile(`(?i)` + NameInProse + `'?: +('[^']*'|"[^"]*"|\S+)`),
			regexp.MustCompile(`(?i)(?:authorization|cookie)\\?["']?: ?\[?(\\?"[^"]*"|'[^']*'|(?:token|api-?key|bearer|basic) \S+)`),
			regexp.MustCompile(`(?i)cookie: +((?:[^\s;]+; *)*\S+)`),
		}
	})
)

// fieldPatterns are the patterns of ReplaceFields.
type fieldPatterns struct {
	// query and named have a name and a value as their groups.
	query *regexp.Regexp
	named []*regexp.Regexp
	// token finds a credential by its form, as its only group that is set.
	token *regexp.Regexp
}

var fieldForms = sync.OnceValue(func() fieldPatterns {
	return fieldPatterns{
		query: regexp.MustCompile(`(?:^|[?&]|\\u0026|&amp;)([\w.-]+)=([^&\s"'<>\\#]+)`), // also a form
		named: []*regexp.Regexp{
			regexp.MustCompile(`"([\w.-]+)"\s*:\s*\[?\s*"((?:[^"\\\n]|\\.)+)"`),           // JSON
			regexp.MustCompile(`\\"([\w.-]+)\\"\s*:\s*\[?\s*\\"([^"\\\n]+)\\"`),           // JSON within a string of JSON
			regexp.MustCompile(`<([\w.:-]+)>([^<\n]+)</`),                                 // XML
			regexp.MustCompile(`; name="([\w.-]+)"\r\n\r\n([^\r\n]+)`),                    // a multipart form
			regexp.MustCompile(`'([\w.-]+)': '([^'"\\\n]+)'`),                             // a dict of Python
			regexp.MustCompile(`(?:\b|\\n)([A-Z]\w+)=(?:\\?["'])?([\w+/][^\s;&"'<>\\]*)`), // a variable, or a connection string
		},
		token: regexp.MustCompile(keys + `|\b(?:Bearer|Basic) ([\w.~+/=-]{20,})|://[^\s/:"@]*:([^\s/"@]+)@` +
			`|-----BEGIN [A-Z ]*PRIVATE KEY-----([\w\s+/=\\]+)` + // it ends within a string of JSON, which must stay valid
			`|\b(?:Get|Post) \\?"(https?://[^"\\]+)`), // the errors of net/http have the base URL
	}
})

// Mask replaces the credentials in URLs, connection strings and headers, and the values of names such as "password".
func Mask(text string) string {
	for _, example := range examples {
		if !strings.Contains(text, example) {
			continue
		}
		parts := strings.Split(text, example)
		for i, part := range parts {
			parts[i] = Mask(part)
		}
		return strings.Join(parts, example)
	}
	return maskAll(text, forms())
}

// examples are the forms of connection strings that our messages show. They have no secret.
var examples = []string{"://USER:PASSWORD@HOST", "write it as user:password@tcp(host:3306)"}

// MaskOutput is Mask for what apps print. It also replaces private keys, cookies, JWTs, API keys with a well-known
// prefix, and values in prose.
func MaskOutput(text string) string {
	return maskAll(Mask(maskAll(text, longForms())), outputForms())
}

// maskAll applies one pattern after the other.
func maskAll(text string, patterns []*regexp.Regexp) string {
	for _, pattern := range patterns {
		text = replace(text, pattern, Placeholder, func(string, string) bool { return true })
	}
	return text
}

// Field is a named value in a body or a query. A value that has the form of a credential has the name "secret".
type Field struct {
	Name, Value string
	// InQuery is true for a parameter of a URL or of a URL-encoded form.
	InQuery bool
}

// ReplaceFields calls selects for the fields in queries, forms, JSON, XML and assignments, and replaces the values for
// which it returns true. Unlike Mask, it keeps the quotes around a value.
func ReplaceFields(text, placeholder string, selects func(Field) bool) string {
	p := fieldForms()
	text = replace(text, p.query, placeholder, func(name, value string) bool { return selects(Field{Name: name, Value: value, InQuery: true}) })
	for _, pattern := range p.named {
		text = replace(text, pattern, placeholder, func(name, value string) bool { return selects(Field{Name: name, Value: value}) })
	}
	return replace(text, p.token, placeholder, func(_, value string) bool { return selects(Field{Name: "secret", Value: value}) })
}

// replace replaces the value of each match that selects accepts. The value is the last group that is set. In a pattern
// with a name, that is the first group.
func replace(text string, pattern *regexp.Regexp, placeholder string, selects func(name, value string) bool) string {
	var b strings.Builder
	end := 0
	for _, at := range pattern.FindAllStringSubmatchIndex(text, -1) {
		last := len(at) - 2
		for at[last] < 0 {
			last -= 2
		}
		name := ""
		if last > 2 && at[2] >= 0 {
			name = text[at[2]:at[3]]
		}
		if from, to := at[last], at[last+1]; selects(name, text[from:to]) {
			b.WriteString(text[end:from] + placeholder)
			end = to
		}
	}
	return b.String() + text[end:]
}
