package logs

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"time"
)

// Merger sorts the lines of several logs by time. The zero value is ready. It is not safe for concurrent use.
type Merger struct {
	lines []Line
	// latest has the time of each log's last line.
	latest map[string]time.Time
}

// Add keeps the next line of a log. The lines of one log stay in their order, even if a time is missing or goes back.
func (m *Merger) Add(log string, line Line) {
	if m.latest == nil {
		m.latest = make(map[string]time.Time)
	}
	if line.Time.After(m.latest[log]) {
		m.latest[log] = line.Time
	}
	m.lines = append(m.lines, Line{m.latest[log], line.Text})
}

// Flush writes the lines that were added since its last call.
func (m *Merger) Flush(w io.Writer) error {
	slices.SortStableFunc(m.lines, func(a, b Line) int { return a.Time.Compare(b.Time) })
	buffered := bufio.NewWriter(w)
	for _, line := range m.lines {
		fmt.Fprintln(buffered, line.Text)
	}
	*m = Merger{}
	return buffered.Flush()
}
