package logsearch

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Entry is a whole line of a log, for programs. The JSON names are a contract with them. What is unknown is left out.
type Entry struct {
	App string `json:"app"`
	// Replica counts from 1 if a run file lists the app several times.
	Replica int `json:"replica,omitempty"`
	// Source is "app", "sidecar", or "service" for the control plane.
	Source string    `json:"source,omitempty"`
	Pod    string    `json:"pod,omitempty"`
	Time   time.Time `json:"time,omitzero"`
	// Level is "debug", "info", "warn" or "error".
	Level   string `json:"level,omitempty"`
	Message string `json:"message"`
	TraceID string `json:"traceID,omitempty"`
	// Fields has the other fields of a sidecar's line, or of a line in JSON.
	Fields map[string]any `json:"fields,omitempty"`
}

var replicaPrefix = regexp.MustCompile(`^== \w+ - \S+#(\d+) == `)

// Parser makes entries of lines. The zero value is ready. It is not safe for concurrent use.
type Parser struct {
	// levels has that of the last line of each app, source and replica.
	levels map[[3]string]string
}

// Parse completes an entry, which has what is known of a line beforehand. Without a Source, the line has the prefix
// that "dapr logs" prints. A time in the line replaces that of the entry.
func (p *Parser) Parse(e Entry, line string) Entry {
	text := strings.TrimRight(line, "\r\n")
	if e.Source == "" {
		if m := replicaPrefix.FindStringSubmatch(text); m != nil {
			e.Replica, _ = strconv.Atoi(m[1]) // It has only digits.
		}
		e.Source, text = cutPrefix(text)
	}
	e.Message, e.Level, e.TraceID = text, levelName(text), Line{Before: text}.TraceID()
	if fields, key := fieldsOf(text); key != "" {
		e.Message, e.Fields = fields[key].(string), fields
		delete(fields, key)
		e.takeFields()
	}
	if p.levels == nil {
		p.levels = map[[3]string]string{}
	}
	stream := [3]string{e.App, e.Source, cmp.Or(e.Pod, strconv.Itoa(e.Replica))}
	if isContinuation(text) {
		e.Level = cmp.Or(p.levels[stream], e.Level)
	}
	p.levels[stream], e.Time = e.Level, e.Time.UTC()
	return e
}

// takeFields moves the time and the level out of the fields.
func (e *Entry) takeFields() {
	text, _ := e.Fields["time"].(string)
	// JSON has no room for other years.
	if at, err := time.Parse(time.RFC3339Nano, text); err == nil && at.UTC().Year() > 0 && at.UTC().Year() <= 9999 {
		e.Time = at
		delete(e.Fields, "time")
	}
	if level := levelWord(fmt.Sprint(e.Fields["level"])); level != "" {
		e.Level = level
		delete(e.Fields, "level")
	}
}

var textField = regexp.MustCompile(`([^\s=]+)=("(?:[^"\\]|\\.)*"|\S*)`)

// fieldsOf returns the fields of a structured line, and the key of its message, which is a string. The key is "" for
// any other line.
func fieldsOf(text string) (fields map[string]any, messageKey string) {
	switch {
	case sidecarLine.MatchString(text):
		fields = map[string]any{}
		for _, m := range textField.FindAllStringSubmatch(text, -1) {
			value := m[2]
			if unquoted, err := strconv.Unquote(value); err == nil {
				value = unquoted
			}
			fields[m[1]] = cmp.Or(fields[m[1]], any(value))
		}
	case strings.HasPrefix(text, "{") && json.Valid([]byte(text)):
		decoder := json.NewDecoder(strings.NewReader(text))
		decoder.UseNumber()         // large IDs keep their digits
		_ = decoder.Decode(&fields) // it is a valid object
	}
	for _, key := range []string{"msg", "message"} {
		if _, ok := fields[key].(string); ok {
			return fields, key
		}
	}
	return nil, ""
}
