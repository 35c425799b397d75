// Package telemetry provides loggers and metrics. It has no global state, so that
// several sidecars can run in one test process.
package telemetry

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"
)

// LevelFatal is the level of an error that ends the process.
const LevelFatal = slog.Level(12)

// LogOptions configures a logger. The zero value writes text at level info.
type LogOptions struct {
	// Level is the lowest level that is logged.
	Level slog.Level
	// JSON writes one JSON object per line instead of key=value text.
	JSON bool
	// AppID is the field app_id of every line. It may be empty.
	AppID string
	// Version is the field ver of every line. It may be empty.
	Version string
	// Instance is the name of the host. The default is os.Hostname.
	Instance string
	// TimeFormat is the layout of the field time. The default is time.RFC3339Nano.
	TimeFormat string
}

// ParseLevel accepts debug, info, warn, warning, error and fatal, in upper or lower
// case. An empty string means info.
func ParseLevel(s string) (slog.Level, error) {
	switch strings.ToLower(s) {
	case "debug":
		return slog.LevelDebug, nil
	case "info", "":
		return slog.LevelInfo, nil
	case "warn", "warning":
		return slog.LevelWarn, nil
	case "error":
		return slog.LevelError, nil
	case "fatal":
		return LevelFatal, nil
	}
	return 0, fmt.Errorf("log level %q is not one of debug, info, warn, error, fatal", s)
}

// NewLogger returns a logger that writes time, level and message, and then all other
// fields in alphabetical order.
func NewLogger(w io.Writer, o LogOptions) *slog.Logger {
	if o.Instance == "" {
		o.Instance, _ = os.Hostname()
	}
	fixed := []field{{"instance", o.Instance}, {"type", "log"}}
	if o.AppID != "" {
		fixed = append(fixed, field{"app_id", o.AppID})
	}
	if o.Version != "" {
		fixed = append(fixed, field{"ver", o.Version})
	}
	return slog.New(&handler{mu: &sync.Mutex{}, w: w, level: o.Level, json: o.JSON, layout: cmp.Or(o.TimeFormat, time.RFC3339Nano), fields: fixed})
}

// OpenLogFile opens the file of the flag --log-file to append to it. Only the user can read a new file.
func OpenLogFile(path string) (*os.File, error) {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, fmt.Errorf("--log-file: %w; name a file in a directory that exists and that you can write to", err)
	}
	return file, nil
}

// Discard returns a logger that writes nothing.
func Discard() *slog.Logger { return slog.New(slog.DiscardHandler) }

// Scope returns a logger that adds the field scope, such as "dapr.runtime.http".
func Scope(l *slog.Logger, name string) *slog.Logger { return l.With("scope", name) }

// Fatal logs msg at level fatal. It does not end the process.
func Fatal(l *slog.Logger, msg string, args ...any) {
	l.Log(context.Background(), LevelFatal, msg, args...)
}

type field struct {
	key   string
	value any
}

type handler struct {
	mu     *sync.Mutex
	w      io.Writer
	level  slog.Level
	json   bool
	layout string
	fields []field
	group  string
}

func (h *handler) Enabled(_ context.Context, l slog.Level) bool { return l >= h.level }

func (h *handler) WithGroup(name string) slog.Handler {
	c := *h
	c.group = h.group + name + "."
	return &c
}

func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	c := *h
	c.fields = slices.Clone(h.fields)
	for _, a := range attrs {
		c.fields = appendAttr(c.fields, h.group, a)
	}
	return &c
}

func (h *handler) Handle(_ context.Context, r slog.Record) error {
	fields := slices.Clone(h.fields)
	r.Attrs(func(a slog.Attr) bool {
		fields = appendAttr(fields, h.group, a)
		return true
	})
	slices.SortStableFunc(fields, func(a, b field) int { return strings.Compare(a.key, b.key) })

	var line []byte
	if h.json {
		line = jsonLine(r, h.layout, fields)
	} else {
		line = textLine(r, h.layout, fields)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	_, err := h.w.Write(line)
	return err
}

// appendAttr adds a field, or replaces the field with the same key.
func appendAttr(fields []field, group string, a slog.Attr) []field {
	v := a.Value.Resolve()
	if v.Kind() == slog.KindGroup {
		if a.Key != "" {
			group += a.Key + "."
		}
		for _, g := range v.Group() {
			fields = appendAttr(fields, group, g)
		}
		return fields
	}
	if a.Key == "" {
		return fields
	}
	f := field{group + a.Key, v.Any()}
	if err, ok := f.value.(error); ok {
		f.value = err.Error()
	}
	for i := range fields {
		if fields[i].key == f.key {
			fields[i] = f
			return fields
		}
	}
	return append(fields, f)
}

func levelName(l slog.Level) string {
	switch {
	case l >= LevelFatal:
		return "fatal"
	case l >= slog.LevelError:
		return "error"
	case l >= slog.LevelWarn:
		return "warning"
	case l >= slog.LevelInfo:
		return "info"
	}
	return "debug"
}

func textLine(r slog.Record, layout string, fields []field) []byte {
	b := make([]byte, 0, 256)
	b = append(b, "time="...)
	b = strconv.AppendQuote(b, r.Time.Format(layout))
	b = append(b, " level="...)
	b = append(b, levelName(r.Level)...)
	b = append(b, " msg="...)
	b = strconv.AppendQuote(b, r.Message)
	for _, f := range fields {
		b = append(b, ' ')
		b = append(b, f.key...)
		b = append(b, '=')
		b = appendText(b, fmt.Sprint(f.value))
	}
	return append(b, '\n')
}

// appendText appends s, in quotes if necessary.
func appendText(b []byte, s string) []byte {
	plain := s != "" && utf8.ValidString(s)
	for _, c := range s {
		if !(c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.ContainsRune("-._/@^+", c)) {
			plain = false
			break
		}
	}
	if plain {
		return append(b, s...)
	}
	return strconv.AppendQuote(b, s)
}

func jsonLine(r slog.Record, layout string, fields []field) []byte {
	m := make(map[string]any, len(fields)+3)
	for _, f := range fields {
		switch v := f.value.(type) {
		case time.Duration:
			m[f.key] = v.String()
		default:
			m[f.key] = v
		}
	}
	m["time"] = r.Time.Format(layout)
	m["level"] = levelName(r.Level)
	m["msg"] = r.Message
	b, err := json.Marshal(m)
	if err != nil { // some value has no JSON form: write all values as text
		for k, v := range m {
			m[k] = fmt.Sprint(v)
		}
		b, _ = json.Marshal(m)
	}
	// JSON allows DEL and the C1 controls in strings, and some terminals obey them.
	line := make([]byte, 0, len(b)+1)
	for _, r := range string(b) {
		if unicode.IsControl(r) {
			line = fmt.Appendf(line, `\u%04x`, r)
		} else {
			line = utf8.AppendRune(line, r)
		}
	}
	return append(line, '\n')
}
