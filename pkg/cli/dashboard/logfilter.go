package dashboard

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/credential"
)

const (
	// maxBatch is the number of log lines that one event has.
	maxBatch = 1000
	// defaultContext and maxContext count the lines before and after a match.
	defaultContext, maxContext = 2, 20
)

type logBatch struct {
	Lines []logLine
	// Skipped counts the lines before them that did not fit.
	Skipped int
	// At is the time that the page asks for, and Earlier the lines before it.
	At      time.Time
	Earlier []logLine
}

// logFilter merges the logs of apps, and keeps the lines to show until take is called. Goroutines may share it.
type logFilter struct {
	search    *regexp.Regexp
	context   int
	origin    string
	level     level
	inCluster bool
	// since, unless it is zero, keeps the lines around that time instead of the last ones.
	since time.Time

	mu      sync.Mutex
	streams map[string]*logStream
	lines   []logLine
	skipped int
	// read counts all lines, also those that do not match.
	read int
}

// logStream is the state of one app's log, or in a cluster of one pod's.
type logStream struct {
	time time.Time
	// levels has that of the last line of each origin.
	levels map[string]level
	// before has the last lines that are not shown, and gap says that others came before them.
	before []logLine
	gap    bool
	// after is how many more lines are the context of the last match.
	after int
}

// newLogFilter reads the query. A time shows everything around it, so it turns the other filters off.
func newLogFilter(r *request) (f *logFilter, err error) {
	f = &logFilter{inCluster: r.Source.InCluster()}
	if r.Get("at") != "" {
		if f.since, err = time.Parse(time.RFC3339Nano, r.Get("at")); err != nil {
			return nil, &notice{Icon: "logs", Title: "Invalid timestamp in the URL", Text: "Use a timestamp such as 2026-01-31T12:00:00Z."}
		}
		return f, nil
	}
	var known bool
	if f.level, known = map[string]level{"": levelInfo, "warn": levelWarn, "error": levelError}[r.Get("level")]; !known {
		return nil, &notice{Icon: "logs", Title: "Invalid level in the URL", Text: "Use warn or error."}
	}
	if f.origin, f.search = r.Get("from"), searchFor(r.Get("q")); f.search == nil {
		return f, nil
	}
	if f.context, err = strconv.Atoi(r.LogContext()); err != nil || f.context < 0 || f.context > maxContext {
		return nil, &notice{Icon: "logs", Title: "Invalid context in the URL", Text: fmt.Sprintf("Use a number of lines from 0 to %d.", maxContext)}
	}
	return f, nil
}

// LogContext returns the number of lines to show around a match.
func (r *request) LogContext() string { return cmp.Or(r.Get("context"), strconv.Itoa(defaultContext)) }

// searchFor returns the expression that finds a text in any case, or nil if the text is empty.
func searchFor(text string) *regexp.Regexp {
	if text == "" {
		return nil
	}
	return regexp.MustCompile("(?i)" + regexp.QuoteMeta(strings.ToValidUTF8(text[:min(len(text), maxLine)], "\uFFFD")))
}

// narrows reports whether the filter leaves out lines, so that more must be read to fill a page.
func (f *logFilter) narrows() bool {
	return f.search != nil || f.origin != "" || f.level > levelInfo || !f.since.IsZero()
}

// add takes the next line of an app's log. A line without a time gets that of the line before.
func (f *logFilter) add(app string, at time.Time, line string) {
	origin, text := splitLine(line, f.inCluster)
	l := logLine{App: app, Origin: origin, Before: text, Level: levelOf(text)}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.read++
	s := f.stream(app, origin)
	if s.time = cmp.Or(at, s.time); isContinuation(text) {
		l.Level = max(l.Level, s.levels[origin])
	}
	l.Time, s.levels[origin] = s.time, l.Level
	switch {
	case f.origin != "" && origin != f.origin:
	case f.matches(l):
		lines := slices.Concat(s.before, []logLine{l})
		lines[0].Gap = s.gap && f.context > 0
		f.keep(lines...)
		s.before, s.gap, s.after = nil, false, f.context
	case s.after > 0:
		l.Context = true
		f.keep(l)
		s.after--
	default:
		l.Context = true
		if s.before = append(s.before, l); len(s.before) > f.context {
			s.before, s.gap = s.before[1:], true
		}
	}
}

func (f *logFilter) stream(app, origin string) *logStream {
	key := app
	if f.inCluster {
		key = origin
	}
	if f.streams == nil {
		f.streams = map[string]*logStream{}
	}
	if f.streams[key] == nil {
		f.streams[key] = &logStream{levels: map[string]level{}, gap: true}
	}
	return f.streams[key]
}

func (f *logFilter) matches(l logLine) bool {
	// Without the second match, a search could spell out what is masked.
	return l.Level >= f.level && (f.search == nil || f.search.MatchString(l.Before) && f.search.MatchString(l.masked()))
}

func (l logLine) masked() string {
	if l.Origin == "app" {
		return l.Before
	}
	return credential.Mask(l.Before)
}

func (f *logFilter) keep(lines ...logLine) {
	if f.lines = append(f.lines, lines...); len(f.lines) > 2*maxBatch {
		f.trim()
	}
}

// trim sorts the lines by time and removes those that do not fit. It returns the index of the first line from since on.
func (f *logFilter) trim() (moment int) {
	slices.SortStableFunc(f.lines, func(a, b logLine) int { return a.Time.Compare(b.Time) })
	if f.since.IsZero() {
		extra := max(len(f.lines)-maxBatch, 0)
		f.lines, f.skipped = slices.Delete(f.lines, 0, extra), f.skipped+extra
		return 0
	}
	moment, _ = slices.BinarySearchFunc(f.lines, f.since.Add(-momentSlack), func(l logLine, t time.Time) int { return l.Time.Compare(t) })
	first := max(moment-linesBefore, 0)
	f.lines = slices.Delete(f.lines[:min(moment+linesAfter, len(f.lines))], 0, first)
	return moment - first
}

// count returns how many lines were added.
func (f *logFilter) count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.read
}

func (f *logFilter) take() logBatch {
	f.mu.Lock()
	unlock := sync.OnceFunc(f.mu.Unlock)
	defer unlock() // after a panic, the writers must be able to end
	moment := f.trim()
	lines, batch := f.lines, logBatch{Skipped: f.skipped, At: f.since}
	f.lines, f.skipped = nil, 0
	unlock()
	for i := range lines {
		l := &lines[i]
		if l.Before = l.masked(); f.search != nil && !l.Context {
			at := f.search.FindStringIndex(l.Before)
			l.Before, l.Match, l.After = l.Before[:at[0]], l.Before[at[0]:at[1]], l.Before[at[1]:]
		}
	}
	batch.Earlier, batch.Lines = lines[:moment], lines[moment:]
	return batch
}
