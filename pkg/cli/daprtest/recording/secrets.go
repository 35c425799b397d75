package recording

import (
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

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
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
	// ambiguous, cursor and id match the result of secrettext.PlainName.
	ambiguous, cursor, id *regexp.Regexp
	// word and fileName match values that are usually data.
	word, fileName *regexp.Regexp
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
		volatile: regexp.MustCompile(`^(date|age|expires|server|via|connection|keep-alive|content-length|transfer-encoding|trailer|alt-svc|nel|report-to|cf-.*|x-amz-(cf|id).*|` +
			`x-cache.*|x-served-by|x-timer|x-runtime)$|(request|correlation)-?id|trace|rate-?limit|timing|(-time|-ms)$`),
	}
})

// kindOf is secrettext.NameKindOf with the exceptions for what a replay needs: cursors, and the working directory.
func kindOf(name, value string) secrettext.NameKind {
	plainName := secrettext.PlainName(name)
	isPath := strings.HasPrefix(value, "/") || filepath.IsAbs(value)
	isDirectory := isPath && (plainName == "pwd" || plainName == "oldpwd")
	if isDirectory || compiled().cursor.MatchString(plainName) {
		return secrettext.NoSecretName
	}
	return secrettext.NameKindOf(name)
}

// hasCredential reports whether a setting, a header or a variable has a credential.
func hasCredential(name, value string) bool { return kindOf(name, value) != secrettext.NoSecretName }

// isCredential is stricter than hasCredential: a short "session" is usually data, and so is any "key" outside a query.
// A "token" that is a word is a currency or a part of a text.
func isCredential(f secrettext.Field) bool {
	name := secrettext.PlainName(f.Name)
	if compiled().ambiguous.MatchString(name) && compiled().word.MatchString(f.Value) {
		return false
	}
	looksRandom := len(f.Value) >= minGenerated && !compiled().fileName.MatchString(f.Value) && (f.InQuery || !strings.HasSuffix(name, "key"))
	kind := kindOf(f.Name, f.Value)
	return kind != secrettext.NoSecretName && (looksRandom || kind != secrettext.AmbiguousName)
}

// differsBetweenRuns reports whether a field of a request is a credential or a generated id.
func differsBetweenRuns(f secrettext.Field) bool {
	return isCredential(f) || len(f.Value) >= minGenerated && compiled().id.MatchString(secrettext.PlainName(f.Name))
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
	if scheme, token, found := strings.Cut(value, " "); found && slices.Contains([]string{"bearer", "basic", "token", "apikey"}, secrettext.PlainName(scheme)) {
		s.add(token)
		decoded, _ := base64.StdEncoding.DecodeString(token) // only that of Basic is
		if _, password, found := strings.Cut(string(decoded), ":"); found && secrettext.PlainName(scheme) == "basic" {
			s.add(password)
		}
	}
}

// addSetting adds the credentials in a setting, a header or a variable.
func (s secrets) addSetting(name, value string) {
	if strings.HasSuffix(secrettext.PlainName(name), "cookie") {
		for _, pair := range strings.FieldsFunc(value, func(r rune) bool { return r == ';' || r == ',' }) {
			key, content, _ := strings.Cut(pair, "=")
			isAttribute := slices.Contains([]string{"path", "domain", "expires", "maxage", "samesite", "priority"}, secrettext.PlainName(key))
			if !isAttribute && !compiled().word.MatchString(content) {
				s.add(strings.Trim(content, `"`))
			}
		}
	} else if hasCredential(name, value) {
		s.add(value)
	}
	s.addNamed(value)
}

// addNamed adds the credentials among the fields of a text.
func (s secrets) addNamed(text string) {
	secrettext.ReplaceFields(text, wildcard, func(f secrettext.Field) bool {
		if isCredential(f) {
			unescaped, _ := url.QueryUnescape(f.Value) // it is empty after an error
			s.add(f.Value)
			s.add(unescaped)
		}
		return false
	})
}

// addExchange adds the credentials in an exchange.
func (s secrets) addExchange(x testapi.Exchange) {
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
	return secrettext.NewReplacer(slices.Collect(maps.Keys(s)), wildcard)
}

// cleanResponse returns a copy of a response without credentials, ids of tool calls and volatile headers.
func cleanResponse(r testapi.Response, known *strings.Replacer) testapi.Response {
	clean := func(text string) string { return secrettext.ReplaceFields(known.Replace(text), wildcard, isCredential) }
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
			c.ToolCalls[j] = testapi.ToolCall{Name: call.Name, Arguments: testapi.JSON(clean(string(call.Arguments)))}
		}
	}
	return r
}
