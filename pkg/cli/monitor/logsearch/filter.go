// Package logsearch merges and filters the logs of apps and sidecars, and finds the lines that explain a failure.
package logsearch

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

const (
	// MaxBatch is the number of log lines that a Batch has.
	MaxBatch = 1000
	// LinesAfter is the number of lines that are shown from a given time on.
	LinesAfter = 500
	// momentSlack moves that time back, because a line's time is not exact.
	momentSlack = 21 * time.Millisecond
)

// Batch is the lines that a Filter has kept, by time.
type Batch struct {
	Lines []Line
	// Skipped counts the lines before them that did not fit.
	Skipped int
	// Routine counts the lines that HideRoutine has left out.
	Routine int
	// At is the time that the filter asks for, and Earlier the lines before it.
	At      time.Time
	Earlier []Line
}

// Filter merges the logs of apps, and keeps the lines to show until Take is called. Goroutines may share it.
type Filter struct {
	// Search is from For, and Context counts the lines before and after a match.
	Search  *regexp.Regexp
	Context int
	// Origin is "app", "sidecar", or "" for both. Level is the lowest that is kept.
	Origin string
	Level  Level
	// HideRoutine leaves out the lines that each healthy workflow causes.
	HideRoutine bool
	// Since, unless it is zero, keeps the lines around that time instead of the last ones.
	Since time.Time
	// During, unless it is nil, keeps only the lines of a trace. It cannot be used with Since.
	During *Periods
	// Mask hides the secrets in all lines. If it is nil, only the credentials in the lines of sidecars are masked.
	Mask func(string) string

	mu      sync.Mutex
	streams map[[2]string]*stream
	lines   []Line
	skipped int
	routine int
	// read counts all lines, also those that do not match.
	read int
}

// stream is the state of one app's log, or in a cluster of one pod's.
type stream struct {
	time time.Time
	// levels has that of the last line of each origin.
	levels map[string]Level
	// before has the last lines that are not shown, and gap says that others came before them.
	before []Line
	gap    bool
	// after is how many more lines are the context of the last match.
	after int
}

// For returns the expression that finds a text in any case, or nil if the text is empty.
func For(text string) *regexp.Regexp {
	if text == "" {
		return nil
	}
	return regexp.MustCompile("(?i)" + regexp.QuoteMeta(strings.ToValidUTF8(text[:min(len(text), MaxLine)], "\uFFFD")))
}

// Add takes the next line of an app's log. A line without a time gets that of the line before.
func (f *Filter) Add(line source.LogLine) {
	if f.During != nil && !f.During.has(line) {
		return
	}
	origin, text := splitLine(line.Text)
	l := Line{App: line.App, Pod: line.Pod, Origin: origin, Before: text, Level: levelOf(text)}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.read++
	s := f.stream(line.App, line.Pod)
	s.time = cmp.Or(line.Time, s.time)
	if isContinuation(text) {
		l.Level = max(l.Level, s.levels[origin])
	}
	l.Time, s.levels[origin] = s.time, l.Level
	switch {
	case f.Origin != "" && origin != f.Origin:
	case f.HideRoutine && l.isRoutine():
		f.routine++
	case f.matches(l):
		lines := slices.Concat(s.before, []Line{l})
		lines[0].Gap = s.gap && f.Context > 0
		f.keep(lines...)
		s.before, s.gap, s.after = nil, false, f.Context
	case s.after > 0:
		l.Context = true
		f.keep(l)
		s.after--
	default:
		l.Context = true
		if s.before = append(s.before, l); len(s.before) > f.Context {
			s.before, s.gap = s.before[1:], true
		}
	}
}

func (f *Filter) stream(app, pod string) *stream {
	key := [2]string{app, pod}
	if f.streams == nil {
		f.streams = map[[2]string]*stream{}
	}
	if f.streams[key] == nil {
		f.streams[key] = &stream{levels: map[string]Level{}, gap: true}
	}
	return f.streams[key]
}

func (f *Filter) matches(l Line) bool {
	// Without the second match, a search could spell out what is masked.
	return l.Level >= f.Level && (f.Search == nil || f.Search.MatchString(l.Before) && f.Search.MatchString(f.masked(l)))
}

func (f *Filter) masked(l Line) string {
	if f.Mask != nil {
		return f.Mask(l.Before)
	}
	if l.Origin == "app" {
		return l.Before
	}
	return secrettext.Mask(l.Before)
}

func (f *Filter) keep(lines ...Line) {
	if f.lines = append(f.lines, lines...); len(f.lines) > 2*MaxBatch {
		f.trim()
	}
}

// trim sorts the lines by time and removes those that do not fit. It returns the index of the first line from since on.
func (f *Filter) trim() (moment int) {
	slices.SortStableFunc(f.lines, func(a, b Line) int { return a.Time.Compare(b.Time) })
	if f.Since.IsZero() {
		extra := max(len(f.lines)-MaxBatch, 0)
		f.lines, f.skipped = slices.Delete(f.lines, 0, extra), f.skipped+extra
		return 0
	}
	moment, _ = slices.BinarySearchFunc(f.lines, f.Since.Add(-momentSlack), func(l Line, t time.Time) int { return l.Time.Compare(t) })
	first := max(moment-source.LinesBefore, 0)
	f.lines = slices.Delete(f.lines[:min(moment+LinesAfter, len(f.lines))], 0, first)
	return moment - first
}

// Count returns how many lines were added.
func (f *Filter) Count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.read
}

// Take returns the lines that were kept since its last call.
func (f *Filter) Take() Batch {
	f.mu.Lock()
	unlock := sync.OnceFunc(f.mu.Unlock)
	defer unlock() // after a panic, the writers must be able to end
	moment := f.trim()
	lines, batch := f.lines, Batch{Skipped: f.skipped, Routine: f.routine, At: f.Since}
	f.lines, f.skipped, f.routine = nil, 0, 0
	unlock()
	for i := range lines {
		l := &lines[i]
		if l.Before = f.masked(*l); f.Search != nil && !l.Context {
			at := f.Search.FindStringIndex(l.Before)
			l.Before, l.Match, l.After = l.Before[:at[0]], l.Before[at[0]:at[1]], l.Before[at[1]:]
		}
	}
	batch.Earlier, batch.Lines = lines[:moment], lines[moment:]
	return batch
}
