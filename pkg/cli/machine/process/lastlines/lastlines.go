// Package lastlines keeps the end of a program's output, for an error message.
package lastlines

import (
	"strings"
	"sync"
)

// Writer keeps the end of what is written to it. Its zero value is ready, and it is safe for concurrent use.
type Writer struct {
	mu   sync.Mutex
	text []byte
}

// The limits of a Writer.
const (
	maxBytes = 8 << 10
	maxLines = 30
)

// Write implements io.Writer.
func (w *Writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.text = append(w.text, p...)
	w.text = w.text[max(0, len(w.text)-maxBytes):]
	return len(p), nil
}

// Lines returns the last lines that are not empty.
func (w *Writer) Lines() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	lines := strings.FieldsFunc(strings.ReplaceAll(string(w.text), "\t", "  "), func(c rune) bool { return c == '\n' || c == '\r' })
	return lines[max(0, len(lines)-maxLines):]
}
