// Package redact removes secrets from the JSON and the text that "dapr mcp" and "dapr run" show. It collects the secrets
// of a project from its files and variables, and package secrettext replaces them.
package redact

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// minCut is the size of the shortest text that counts as truncated if it has an ellipsis, and maxStump how much
// is dropped before that, in bytes.
const minCut, maxStump = 100, 256

// Redactor hides secrets. Its zero value knows no values, and goroutines may share it.
type Redactor struct{ known *secrettext.Values }

// Text returns the text without secrets. It hides what Object hides in a string, so a search of it finds no more than is shown.
func (r Redactor) Text(text string) string {
	return copier{Redactor: r, limit: math.MaxInt32 / 4}.text(text)
}

// Known returns the text without the secrets whose values are known. Unlike Text, it hides nothing for its form.
func (r Redactor) Known(text string) string { return r.known.Hide(text) }

// plain is Text for what is not JSON.
func (r Redactor) plain(text string) string {
	mayBeCut := len(text) >= minCut
	text = secrettext.MaskOutput(r.known.Hide(text))
	if mayBeCut {
		return withoutStumps(text)
	}
	return text
}

// withoutStumps drops the word before each ellipsis. Where a log or a span has cut a secret in two, nothing recognizes its start.
func withoutStumps(text string) string {
	parts := strings.Split(text, "…")
	for i, part := range parts[:len(parts)-1] {
		kept := strings.TrimRightFunc(part, func(c rune) bool { return c > ' ' && c <= '~' && c != '"' && c != ',' })
		parts[i] = part[:max(len(kept), len(part)-maxStump)]
	}
	return strings.Join(parts, "…")
}

// Object returns a valid JSON object without secrets, on one line that has no "<" and no invisible character. A field
// of more than limit bytes is truncated, and becomes a string.
func (r Redactor) Object(object []byte, limit int) (line string, truncated bool) {
	in := json.NewDecoder(bytes.NewReader(object))
	_, _ = in.Token() // the opening bracket
	var fields []string
	given := ""
	for in.More() {
		token, _ := in.Token() // the input is valid
		name, _ := token.(string)
		var value json.RawMessage
		_ = in.Decode(&value)
		text := copier{Redactor: r, limit: limit}.all(nameOf(name, given), value)
		if names(name) {
			_ = json.Unmarshal(value, &given) // any other value names nothing
		}
		if len(text) > limit {
			_ = json.Unmarshal([]byte(text), &text) // a string is truncated as such, and anything else as its JSON
			text, truncated = quote(printable.Head(text, limit)+"…"), true
		}
		fields = append(fields, quote(name)+":"+text)
	}
	return "{" + strings.Join(fields, ",") + "}", truncated
}

// copier copies JSON, and keeps the order of its fields. It stops soon after limit bytes.
type copier struct {
	Redactor
	limit int
	in    *json.Decoder
	out   *strings.Builder
}

func (c copier) all(name string, value []byte) string {
	c.in, c.out = json.NewDecoder(bytes.NewReader(value)), new(strings.Builder)
	c.in.UseNumber()
	c.value(name)
	return c.out.String()
}

// value copies the next value, and returns it if it is a string.
func (c copier) value(name string) string {
	if secrettext.MentionsName(name) {
		var raw json.RawMessage
		_ = c.in.Decode(&raw) // the input is valid
		_, err := strconv.ParseUint(strings.Trim(string(raw), `"`), 10, 32)
		isCount := err == nil && strings.Contains(strings.ToLower(name), "tokens")
		if !isCount && !bytes.Equal(raw, []byte("true")) && !bytes.Equal(raw, []byte("false")) && !bytes.Equal(raw, []byte("null")) {
			raw = []byte(quote(secrettext.Placeholder))
		}
		c.out.Write(raw)
		return ""
	}
	token, _ := c.in.Token() // the input is valid
	switch token := token.(type) {
	case json.Delim:
		c.members(token == '{')
	case string:
		c.out.WriteString(quote(c.text(token)))
		return token
	case nil:
		c.out.WriteString("null")
	default:
		if literal := fmt.Sprint(token); c.known.Hide(literal) == literal {
			c.out.WriteString(literal)
		} else {
			c.out.WriteString(quote(secrettext.Placeholder))
		}
	}
	return ""
}

// members copies an object or an array. In {"name": "password", "value": "…"}, the value has that name.
func (c copier) members(isObject bool) {
	brackets := "[]"
	if isObject {
		brackets = "{}"
	}
	c.out.WriteByte(brackets[0])
	given := ""
	for separator := ""; c.in.More(); separator = "," {
		if c.out.Len() > c.limit {
			return
		}
		c.out.WriteString(separator)
		name := ""
		if isObject {
			token, _ := c.in.Token() // the input is valid
			name, _ = token.(string)
			c.out.WriteString(quote(c.text(name)) + ":")
		}
		if text := c.value(nameOf(name, given)); names(name) {
			given = text
		}
	}
	_, _ = c.in.Token() // the closing bracket
	c.out.WriteByte(brackets[1])
}

// names reports whether a field gives its name to the field "value" that follows it.
func names(field string) bool { return field == "name" || field == "key" }

// nameOf returns the name by which a field is judged. given is the text of an earlier field that names it, or "".
func nameOf(field, given string) string {
	if field == "value" {
		return given
	}
	return field
}

// text also looks into JSON within a string, which stays a string.
func (c copier) text(text string) string {
	trimmed := strings.TrimSpace(text)
	if (strings.HasPrefix(trimmed, "{") || strings.HasPrefix(trimmed, "[")) && json.Valid([]byte(trimmed)) {
		if copied := c.all("", []byte(trimmed)); len(copied) > c.limit || strings.Contains(copied, secrettext.Placeholder) || strings.Contains(copied, "…") {
			return copied
		}
		return text // with its spaces, so that a search finds what is shown
	}
	if searched := 2*c.limit + 4096; len(text) > searched { // a secret that begins before the limit is still whole
		return c.plain(printable.Head(text, searched)+"…") + strings.Repeat(" ", c.limit) // it counts as truncated, however much is masked
	}
	return c.plain(text)
}

// quote returns a JSON string that has no "<", no line break, and no character that a reader cannot see.
func quote(text string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, c := range text {
		switch at := strings.IndexRune("\"\\\n\t", c); {
		case at >= 0:
			b.WriteString(`\` + `"\nt`[at:at+1])
		case c == '<' || !unicode.IsPrint(c):
			for _, unit := range utf16.AppendRune(nil, c) {
				fmt.Fprintf(&b, `\u%04x`, unit)
			}
		default:
			b.WriteRune(c)
		}
	}
	return b.String() + `"`
}
