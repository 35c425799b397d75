package recording

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"

	"github.com/hyperdapr/dapr/pkg/cli/internal/monitoring/redact"
	"github.com/hyperdapr/dapr/pkg/internal/daprtest/mockapi"
	"github.com/hyperdapr/dapr/pkg/internal/encoding/canonicaljson"
	"github.com/hyperdapr/dapr/pkg/internal/security/secretname"
)

// wildcard takes the place of a credential. In a recorded request, it matches any text within a line.
const wildcard = "{{any}}"

const (
	// minSecret is the length of the shortest value that is searched in texts. A word in lower case needs minWord, since
	// "none" and "ollama" are usual placeholders for a key, and also occur in answers.
	minSecret, minWord = 6, 8
	// minGenerated is the length from which a value looks random.
	minGenerated = 16
)

type patterns struct {
	// ambiguous, cursor and id match the result of secretname.Plain.
	ambiguous, cursor, id *regexp.Regexp
	// word and fileName match values that are usually data.
	word, fileName *regexp.Regexp
	// query and named have a name and a value as their groups.
	query *regexp.Regexp
	named []*regexp.Regexp
	// token finds a credential by its form, as its only group that is set.
	token *regexp.Regexp
	// volatile matches the headers that differ between equal answers, or describe the connection.
	volatile *regexp.Regexp
}

var compiled = sync.OnceValue(func() patterns {
	return patterns{
		ambiguous: regexp.MustCompile(`^(|from|to|in|out|input|output|base|quote|buy|sell|stop|eos|bos|pad)token$`),
		cursor:    regexp.MustCompile(`(page|pagination|next|prev|previous|continuation|resumption|cursor|sync)token$|(idempotency|partition|public|routing)key$`),
		id:        regexp.MustCompile(`((request|trace|span|correlation)id|traceparent|idempotencykey|nonce)$`),
		word:      regexp.MustCompile(`^(\w{1,5}|[A-Za-z][a-z]{5,14})$`),
		fileName:  regexp.MustCompile(`\.[a-z][a-z\d]{1,3}$`),
		query:     regexp.MustCompile(`(?:^|[?&]|\\u0026|&amp;)([\w.-]+)=([^&\s"'<>\\#]+)`), // also a form
		named: []*regexp.Regexp{
			regexp.MustCompile(`"([\w.-]+)"\s*:\s*\[?\s*"((?:[^"\\\n]|\\.)+)"`),           // JSON
			regexp.MustCompile(`\\"([\w.-]+)\\"\s*:\s*\[?\s*\\"([^"\\\n]+)\\"`),           // JSON within a string of JSON
			regexp.MustCompile(`<([\w.:-]+)>([^<\n]+)</`),                                 // XML
			regexp.MustCompile(`; name="([\w.-]+)"\r\n\r\n([^\r\n]+)`),                    // a multipart form
			regexp.MustCompile(`'([\w.-]+)': '([^'"\\\n]+)'`),                             // a dict of Python
			regexp.MustCompile(`(?:\b|\\n)([A-Z]\w+)=(?:\\?["'])?([\w+/][^\s;&"'<>\\]*)`), // a variable, or a connection string
		},
		token: regexp.MustCompile(redact.Keys + `|\b(?:Bearer|Basic) ([\w.~+/=-]{20,})|://[^\s/:"@]*:([^\s/"@]+)@` +
			`|-----BEGIN [A-Z ]*PRIVATE KEY-----([\w\s+/=\\]+)` + // it ends within a string of JSON, which must stay valid
			`|\b(?:Get|Post) \\?"(https?://[^"\\]+)`), // the errors of net/http have the base URL
		volatile: regexp.MustCompile(`^(date|age|expires|server|via|connection|keep-alive|content-length|transfer-encoding|trailer|alt-svc|nel|report-to|cf-.*|x-amz-(cf|id).*|` +
			`x-cache.*|x-served-by|x-timer|x-runtime)$|(request|correlation)-?id|trace|rate-?limit|timing|(-time|-ms)$`),
	}
})

// kindOf is secretname.KindOf with the exceptions for what a replay needs: cursors, and the working directory.
func kindOf(name, value string) secretname.Kind {
	plainName := secretname.Plain(name)
	isPath := strings.HasPrefix(value, "/") || filepath.IsAbs(value)
	isDirectory := isPath && (plainName == "pwd" || plainName == "oldpwd")
	if isDirectory || compiled().cursor.MatchString(plainName) {
		return secretname.None
	}
	return secretname.KindOf(name)
}

// hasCredential reports whether a setting, a header or a variable has a credential.
func hasCredential(name, value string) bool { return kindOf(name, value) != secretname.None }

// field is a named value in a body or a query.
type field struct {
	name, value string
	inQuery     bool
}

// isCredential is stricter than hasCredential: a short "session" is usually data, and so is any "key" outside a query.
// A "token" that is a word is a currency or a part of a text.
func (f field) isCredential() bool {
	name := secretname.Plain(f.name)
	if compiled().ambiguous.MatchString(name) && compiled().word.MatchString(f.value) {
		return false
	}
	looksRandom := len(f.value) >= minGenerated && !compiled().fileName.MatchString(f.value) && (f.inQuery || !strings.HasSuffix(name, "key"))
	kind := kindOf(f.name, f.value)
	return kind != secretname.None && (looksRandom || kind != secretname.Ambiguous)
}

// differsBetweenRuns reports whether a field of a request is a credential or a generated id.
func (f field) differsBetweenRuns() bool {
	return f.isCredential() || len(f.value) >= minGenerated && compiled().id.MatchString(secretname.Plain(f.name))
}

// hideNamed replaces the values of the fields that hides selects, and what has the form of a credential. Those have the
// name "secret".
func hideNamed(text string, hides func(field) bool) string {
	replace := func(pattern *regexp.Regexp, find func(at []int) (name string, from, to int)) {
		var b strings.Builder
		end := 0
		for _, at := range pattern.FindAllStringSubmatchIndex(text, -1) {
			if name, from, to := find(at); hides(field{name, text[from:to], pattern == compiled().query}) {
				b.WriteString(text[end:from] + wildcard)
				end = to
			}
		}
		text = b.String() + text[end:]
	}
	for _, pattern := range append([]*regexp.Regexp{compiled().query}, compiled().named...) {
		replace(pattern, func(at []int) (string, int, int) { return text[at[2]:at[3]], at[4], at[5] })
	}
	replace(compiled().token, func(at []int) (string, int, int) {
		group := 2 + slices.IndexFunc(at[2:], func(i int) bool { return i >= 0 })
		return "secret", at[group], at[group+1]
	})
	return text
}

// secrets is a set of values that no file may have, wherever they occur.
type secrets map[string]bool

func (s secrets) add(value string) {
	value = strings.TrimSpace(value)
	isWord := strings.TrimFunc(value, unicode.IsLower) == ""
	isDefault := value == "password" || value == "postgres" // of local databases, and answers have these words too
	if len(value) < minSecret || isWord && len(value) < minWord || isDefault || strings.Contains(value, wildcard) || s[value] {
		return
	}
	s[value] = true
	if scheme, token, found := strings.Cut(value, " "); found && slices.Contains([]string{"bearer", "basic", "token", "apikey"}, secretname.Plain(scheme)) {
		s.add(token)
		decoded, _ := base64.StdEncoding.DecodeString(token) // only that of Basic is
		if _, password, found := strings.Cut(string(decoded), ":"); found && secretname.Plain(scheme) == "basic" {
			s.add(password)
		}
	}
}

// addSetting adds the credentials in a setting, a header or a variable.
func (s secrets) addSetting(name, value string) {
	if strings.HasSuffix(secretname.Plain(name), "cookie") {
		for _, pair := range strings.FieldsFunc(value, func(r rune) bool { return r == ';' || r == ',' }) {
			key, content, _ := strings.Cut(pair, "=")
			isAttribute := slices.Contains([]string{"path", "domain", "expires", "maxage", "samesite", "priority"}, secretname.Plain(key))
			if !isAttribute && !compiled().word.MatchString(content) {
				s.add(strings.Trim(content, `"`))
			}
		}
	} else if hasCredential(name, value) {
		s.add(value)
	}
	s.addNamed(value)
}

// addNamed adds the credentials that hideNamed finds in a text.
func (s secrets) addNamed(text string) {
	hideNamed(text, func(f field) bool {
		if f.isCredential() {
			unescaped, _ := url.QueryUnescape(f.value) // it is empty after an error
			s.add(f.value)
			s.add(unescaped)
		}
		return false
	})
}

// addExchange adds the credentials in an exchange.
func (s secrets) addExchange(x mockapi.Exchange) {
	for _, value := range x.Secrets {
		s.add(value)
	}
	for name, values := range x.Question.Header {
		for _, value := range values {
			s.addSetting(name, value)
		}
	}
	for name, value := range x.Response.Headers {
		s.addSetting(name, value)
	}
	eachText(&x.Question, func(_ string, text *string) { s.addNamed(*text) })
	s.addNamed(x.Response.Body)
	for _, c := range x.Response.Choices {
		s.addNamed(c.Content)
		for _, call := range c.ToolCalls {
			s.addNamed(string(call.Arguments))
			// The ids are no secrets, but a replay has other ones, also where an app has copied them.
			if len(call.ID) >= minGenerated {
				s.add(call.ID)
			}
		}
	}
}

// replacer returns what replaces the secrets in their usual spellings.
func (s secrets) replacer() *strings.Replacer {
	all := make(map[string]bool)
	for value := range s {
		quoted, _ := json.Marshal(value) // every string has a JSON form
		inJSON, plainJSON := string(quoted[1:len(quoted)-1]), canonicaljson.Format(string(quoted), "")
		for _, spelling := range []string{
			value, inJSON, plainJSON[1 : len(plainJSON)-1], strings.ReplaceAll(inJSON, "/", `\/`), url.QueryEscape(value), url.PathEscape(value),
			base64.StdEncoding.EncodeToString([]byte(value)),
		} {
			all[spelling] = true
		}
	}
	var pairs []string
	longestFirst := func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) }
	for _, spelling := range slices.SortedFunc(maps.Keys(all), longestFirst) {
		pairs = append(pairs, spelling, wildcard)
	}
	return strings.NewReplacer(pairs...)
}

// cleanResponse returns a copy of a response without credentials, ids of tool calls and volatile headers.
func cleanResponse(r mockapi.Response, known *strings.Replacer) mockapi.Response {
	clean := func(text string) string { return hideNamed(known.Replace(text), field.isCredential) }
	headers := r.Headers
	r.Headers = nil
	for name, value := range headers {
		if hasCredential(name, value) || compiled().volatile.MatchString(name) {
			continue
		}
		if r.Headers == nil {
			r.Headers = make(map[string]string)
		}
		r.Headers[name] = clean(value)
	}
	wasJSON := json.Valid([]byte(r.Body))
	r.Body, r.Error, r.Model = clean(r.Body), clean(r.Error), clean(r.Model)
	if wasJSON && !json.Valid([]byte(r.Body)) { // a secret was a number
		r.Body = regexp.MustCompile(`([:,\[]\s*)[\d.-]*\{\{any\}\}[\d.]*(\s*[,\]}])`).ReplaceAllString(r.Body, "${1}0$2")
	}
	r.Choices = slices.Clone(r.Choices)
	for i := range r.Choices {
		c := &r.Choices[i]
		c.Content, c.ToolCalls = clean(c.Content), slices.Clone(c.ToolCalls)
		for j, call := range c.ToolCalls {
			c.ToolCalls[j] = mockapi.ToolCall{Name: call.Name, Arguments: mockapi.JSON(clean(string(call.Arguments)))}
		}
	}
	return r
}
