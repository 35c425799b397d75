package dashboard

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"html/template"
	"io"
	"io/fs"
	"net/http"
	"regexp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
	"github.com/hyperdapr/dapr/pkg/system/version"
	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// maxShown is how much of a value a page shows, in bytes.
const maxShown = 256 << 10

func assets() fs.FS {
	sub, _ := fs.Sub(files, "assets") // fails only for an invalid name
	return sub
}

// parseTemplates defines the functions of the templates. templates/parts.html describes them.
func (s *Server) parseTemplates() {
	s.templates = template.Must(template.New("").Funcs(template.FuncMap{
		"link": link, "logAt": logAt, "text": printable.Line, "count": quantity.Count, "number": number, "duration": duration, "version": version.Version,
		"icon": icon, "mask": secrettext.Mask, "json": formatted, "rate": perSecond, "health": attention.HealthOf,
		"metric": metricName, "kind": kindOf, "cause": causeOf,
		"size":   func(bytes int) string { return quantity.Format(int64(bytes)) },
		"extent": extent,
		"cut":    func(text string) string { return printable.Cut(text, previewLength, cutMark) },
		"int":    func(n int64) int { return int(n) },
		"target": func(path string) pubsubrule.Target {
			t, _ := pubsubrule.ParseTarget(path) // a path of the app has no Kind
			return t
		},
		"lines":   func(lines []string) string { return strings.Join(lines, "\n") },
		"list":    func(items ...string) []string { return items },
		"command": func(line string) template.HTML { return s.render("command", line) },
		"badge": func(tone, label string) template.HTML {
			return s.render("badge", struct{ Tone, Label string }{tone, label})
		},
		"time": func(t time.Time) template.HTML { return s.render("time", t.Local()) },
		"ago":  func(t time.Time) string { return ago(time.Since(t)) },
		"empty": func(icon, title, text, command string) template.HTML {
			return s.render("notice", notice{Icon: icon, Title: title, Text: text, Command: command})
		},
		"options": func(chosen string, values []string) template.HTML {
			return s.render("options", struct {
				Chosen string
				Values []string
			}{chosen, values})
		},
		"bar": func(tone string, from, length float64) template.HTML {
			return s.render("bar", struct {
				Tone         string
				From, Length float64
			}{tone, min(100*from, 99.6), max(100*length, 0.4)})
		},
	}).ParseFS(files, "templates/*.html"))
}

// render runs a template. It shows control characters as escapes, except line feeds and tabs, so no template can
// forget that.
func (s *Server) render(name string, data any) template.HTML {
	var b strings.Builder
	if err := s.templates.ExecuteTemplate(&b, name, data); err != nil {
		return template.HTML(`<p class="alert bad" data-bug>` + template.HTMLEscapeString(printable.Line(err.Error())) + "</p>")
	}
	return template.HTML(printable.Text(b.String()))
}

func writeHTML(w http.ResponseWriter, status int, html template.HTML) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	_, _ = io.WriteString(w, string(html)) // the browser has left
}

// icon refers to a symbol of templates/icons.html.
func icon(name string) template.HTML {
	return template.HTML(`<svg class="icon" aria-hidden="true"><use href="#i-` + template.HTMLEscapeString(cmp.Or(name, "info")) + `"/></svg>`)
}

// causeOf returns an error without the wrappers of the SDKs, and without credentials. errorType may be "".
func causeOf(errorType, message string) string {
	return secrettext.Mask((&workflows.Fault{Type: errorType, Message: message}).Cause())
}

// extent gives the size of a value, and says if formatted cuts it.
func extent(value []byte) string {
	size := quantity.Format(int64(len(value)))
	if len(value) > maxShown {
		return size + ", of which the first " + quantity.Format(maxShown) + " are shown"
	}
	return size
}

func number(n int) string { return attention.Number(n) }

// duration has about three digits.
func duration(d time.Duration) string {
	switch {
	case d < time.Millisecond:
		return fmt.Sprintf("%d µs", d.Microseconds())
	case d < 999500*time.Microsecond:
		return fmt.Sprintf("%.3g ms", d.Seconds()*1000)
	case d < time.Minute:
		return fmt.Sprintf("%.3g s", d.Seconds())
	case d < time.Hour:
		return fmt.Sprintf("%d min %d s", d/time.Minute, d%time.Minute/time.Second)
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h %d min", d/time.Hour, d%time.Hour/time.Minute)
	}
	return fmt.Sprintf("%d days", d/(24*time.Hour))
}

// ago describes a time that is d in the past, or in the future if d is negative.
func ago(d time.Duration) string {
	var text string
	switch size := d.Abs(); {
	case size < time.Minute:
		text = fmt.Sprintf("%d s", size/time.Second)
	case size < time.Hour:
		text = fmt.Sprintf("%d min", size.Round(time.Minute)/time.Minute)
	case size < 48*time.Hour:
		text = fmt.Sprintf("%d h", size.Round(time.Hour)/time.Hour)
	default:
		text = duration(size.Round(24 * time.Hour))
	}
	if d < 0 {
		return "in " + text
	}
	return text + " ago"
}

// jsonEscape matches an escaped backslash too, so that the text after one stays.
var jsonEscape = regexp.MustCompile(`\\\\|\\u[dD][89abAB][[:xdigit:]]{2}\\u[dD][c-fC-F][[:xdigit:]]{2}|\\u[[:xdigit:]]{4}`)

// unescaped returns the same JSON value without needless escapes. Go's encoder in sidecars and drivers writes them for
// <, > and &, and Python's for all text that is not ASCII. Other data stays as it is.
func unescaped(data []byte) []byte {
	if !bytes.Contains(data, []byte(`\u`)) || !json.Valid(data) {
		return data
	}
	return unescape(data)
}

// unescape is unescaped for JSON or the start of it.
func unescape(data []byte) []byte {
	return jsonEscape.ReplaceAllFunc(data, func(escape []byte) []byte {
		var text string
		_ = json.Unmarshal([]byte(`"`+string(escape)+`"`), &text) // each match is a valid escape
		c, _ := utf8.DecodeRuneInString(text)
		if c == '"' || c == '\\' || c == utf8.RuneError || !unicode.IsPrint(c) { // half of a surrogate pair gives RuneError
			return escape
		}
		return []byte(text)
	})
}

var jsonToken = regexp.MustCompile(`("(?:[^"\\]|\\.)*")(:?)|[\w.+-]+`)

// formatted shows a string or bytes: JSON with indentation and colours, anything else as text.
func formatted(value any) template.HTML {
	data := fmt.Appendf(nil, "%s", value)
	var out strings.Builder
	out.WriteString(`<pre class="value" tabindex="0">`)
	var indented bytes.Buffer
	if len(data) > maxShown || json.Indent(&indented, unescaped(bytes.TrimSpace(data)), "", "  ") != nil || indented.Len() > 4*maxShown {
		out.WriteString(template.HTMLEscapeString(printable.Text(string(data[:min(len(data), maxShown)]))))
		if len(data) > maxShown {
			fmt.Fprintf(&out, "\n<i>… and %s more bytes. The command prints the full value.</i>", number(len(data)-maxShown))
		}
		return template.HTML(out.String() + "</pre>")
	}
	// Between the tokens of valid JSON there are only brackets, commas and white space.
	out.WriteString(jsonToken.ReplaceAllStringFunc(indented.String(), func(token string) string {
		class, colon := "literal", ""
		if name, ok := strings.CutSuffix(token, ":"); ok {
			class, token, colon = "key", name, ":"
		} else if token[0] == '"' {
			class = "string"
		}
		return `<span class="` + class + `">` + template.HTMLEscapeString(token) + "</span>" + colon
	}))
	return template.HTML(out.String() + "</pre>")
}
