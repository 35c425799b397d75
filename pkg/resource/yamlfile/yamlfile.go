// Package yamlfile has the rules that all YAML files of users share: which files of a directory count,
// which documents a file has, how far they may nest and expand, and when an unknown field is a typo.
package yamlfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Error is a mistake at a line of a file. It never quotes a value, which could be a secret.
type Error struct {
	// Line counts from 1. It is 0 if the mistake concerns the whole file.
	Line int
	// Field is a path such as "spec.metadata[2].name", or "".
	Field   string
	Message string
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return e.Message
	}
	return fmt.Sprintf("line %d: %s", e.Line, e.Message)
}

// Document is one document of a file.
type Document struct {
	// Node is the content, with the lines of the file. It is nil if the document is no valid YAML or
	// exceeds a limit. Otherwise, its aliases are safe to follow.
	Node *yaml.Node
	// Text is the source of the document.
	Text []byte
	// Err says why the document cannot be used, or is nil. After an unknown tag, Node is still set, so
	// that the caller can skip a document of another program.
	Err *Error
	// Warnings name the keys that a mapping has twice with different values. Node has only the last.
	Warnings []*Error
	// Replaced has, for each warning, the value that Node lacks.
	Replaced []*yaml.Node
}

// Documents returns the documents of a text from package textfile, without the empty ones. A mistake in
// one document does not hide the next one.
func Documents(text []byte) []Document {
	var docs []Document
	var c checker
	for _, p := range split(text) {
		dec := yaml.NewDecoder(bytes.NewReader(p.text))
		for {
			var n yaml.Node
			err := dec.Decode(&n)
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				docs = append(docs, Document{Text: p.text, Err: syntaxError(err, p)})
				break
			}
			if root := n.Content[0]; root.ShortTag() != "!!null" {
				doc := c.document(root, p.line)
				doc.Text = p.text
				docs = append(docs, doc)
			}
		}
	}
	return docs
}

// part is a part of a YAML stream. The line is the number of lines before it.
type part struct {
	text []byte
	line int
}

// split splits a YAML stream before its "---" lines and after its "..." lines, and drops the parts
// that have only comments and directives.
func split(text []byte) []part {
	var parts []part
	start, startLine, pos, line, blank := 0, 0, 0, 0, true
	cut := func() {
		if !blank {
			parts = append(parts, part{text[start:pos], startLine})
		}
		start, startLine, blank = pos, line, true
	}
	for current := range bytes.Lines(text) {
		content, ends := current, isMarker(current, "...")
		if isMarker(current, "---") {
			cut()
			content = current[3:]
		}
		content = bytes.TrimSpace(content)
		blank = blank && (ends || len(content) == 0 || content[0] == '#' || current[0] == '%')
		pos += len(current)
		line++
		if ends {
			cut()
		}
	}
	cut()
	return parts
}

func isMarker(line []byte, marker string) bool {
	return len(line) >= 3 && string(line[:3]) == marker && (len(line) == 3 || line[3] <= ' ')
}

// syntaxError converts a message such as "yaml: line 3: message" about a part.
func syntaxError(err error, p part) *Error {
	text, line := strings.TrimPrefix(err.Error(), "yaml: "), 1
	if place, message, ok := strings.Cut(text, ": "); ok {
		if number, err := strconv.Atoi(strings.TrimPrefix(place, "line ")); err == nil {
			text, line = message, number
		}
	}
	switch {
	case strings.HasPrefix(text, "unknown anchor"): // the library quotes the value
		text = `a value that starts with "*" names no anchor; put it in quotes`
	case text == "did not find expected alphabetic or numeric character": // in the name of an anchor, as in *.log
		text = `a value that starts with "*" or "&" names no anchor; put it in quotes`
	case text == "found character that cannot start any token":
		text = "indent with spaces and not with tabs, and put a value that starts with @, % or ` in quotes"
	case strings.Contains(text, "expected"), strings.HasSuffix(text, "not allowed in this context"):
		text = "check the indentation, and look for a missing colon, quote or bracket (" + text + ")"
	}
	// The library sometimes reports the line where the invalid element begins.
	return &Error{Line: p.line + line, Message: "invalid YAML, here or just below: " + text}
}
