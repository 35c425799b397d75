package process

import (
	"strings"
	"sync"
)

// This file keeps the end of a program's output, for an error message.

// LastLines keeps the end of what is written to it. Its zero value is ready, and it is safe for concurrent use.
type LastLines struct {
	mu   sync.Mutex
	text []byte
}

// The limits of a LastLines.
const (
	maxBytes = 8 << 10
	maxLines = 30
)

// Write implements io.Writer.
func (w *LastLines) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.text = append(w.text, p...)
	w.text = w.text[max(0, len(w.text)-maxBytes):]
	return len(p), nil
}

// Lines returns the last lines that are not empty.
func (w *LastLines) Lines() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	lines := strings.FieldsFunc(strings.ReplaceAll(string(w.text), "\t", "  "), func(c rune) bool { return c == '\n' || c == '\r' })
	return lines[max(0, len(lines)-maxLines):]
}
