package simulation

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"
)

// history is the record of one run: what has happened, and which invariants it has violated.
type history struct {
	began time.Time

	mu         sync.Mutex
	lines      []string
	violations []violation
}

// rule is one way to violate an invariant. The report counts the histories by it.
type rule struct {
	invariant int
	text      string
}

func (r rule) String() string { return fmt.Sprintf("invariant %d: %s", r.invariant, r.text) }

type violation struct {
	rule
	detail string
}

// clock returns a time as the history shows it.
func (h *history) clock(t time.Time) string {
	return time.Time{}.Add(t.Sub(h.began)).Format("15:04:05.000")
}

func (h *history) note(who, format string, args ...any) {
	line := fmt.Sprintf("%s %-12s %s", h.clock(time.Now()), who, fmt.Sprintf(format, args...))
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lines = append(h.lines, line)
}

// violate records the first violation of each rule.
func (h *history) violate(r rule, format string, args ...any) {
	v := violation{r, fmt.Sprintf(format, args...)}
	h.mu.Lock()
	known := slices.ContainsFunc(h.violations, func(other violation) bool { return other.rule == r })
	if !known {
		h.violations = append(h.violations, v)
	}
	h.mu.Unlock()
	if !known {
		h.note("VIOLATION", "%s: %s", r, v.detail)
	}
}

func (h *history) String() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return strings.Join(h.lines, "\n")
}

// logOf returns a logger that writes into the history while the host lives.
func (h *history) logOf(process *host) *slog.Logger { return slog.New(historyLog{h, process}) }

type historyLog struct {
	history *history
	host    *host
}

func (historyLog) Enabled(_ context.Context, level slog.Level) bool { return level >= logLevel }

func (l historyLog) Handle(_ context.Context, r slog.Record) error {
	if l.host.isDead() {
		return nil
	}
	text := r.Message
	for attr := range r.Attrs {
		text += " " + attr.String()
	}
	l.history.note(l.host.name, "%s %s", r.Level, text)
	return nil
}

func (l historyLog) WithAttrs([]slog.Attr) slog.Handler { return l }

func (l historyLog) WithGroup(string) slog.Handler { return l }
