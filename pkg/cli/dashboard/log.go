package dashboard

import (
	"bytes"
	"context"
	"io"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/logs"
	"github.com/hyperdapr/dapr/pkg/credential"
)

const (
	// maxBatch is the number of log lines that one event has, and batchEvery the pause between two events.
	maxBatch   = 1000
	batchEvery = 250 * time.Millisecond
	// maxLine is how much of a log line is shown, in bytes.
	maxLine = 4 << 10
	// maxSearched is the number of past lines of a pod that a search reads.
	maxSearched = 20000
	// linesBefore and linesAfter are shown of the log at a time.
	linesBefore = 5
	linesAfter  = 500
)

type logLine struct {
	// Origin is "app", "sidecar", or the pod.
	Origin, Tone string
	// Match is the first place with the text of the search.
	Before, Match, After string
}

type logBatch struct {
	Lines []logLine
	// Skipped counts the matching lines before them that did not fit.
	Skipped int
	// At is the time that the page asks for, and Earlier the lines before it.
	At      time.Time
	Earlier []logLine
}

// logFilter is an io.Writer that keeps the last lines that match, until take is called.
type logFilter struct {
	search    *regexp.Regexp
	origin    string
	inCluster bool
	// since, unless it is zero, keeps only the first lines from then on. It needs the times in a sidecar's lines.
	since time.Time

	mu      sync.Mutex
	partial []byte
	lines   []logLine
	skipped int
	// accepted counts the lines from since on.
	accepted int
}

// Write implements io.Writer.
func (f *logFilter) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for piece := range bytes.Lines(p) {
		f.partial = append(f.partial, piece[:min(len(piece), maxLine-len(f.partial))]...)
		if piece[len(piece)-1] != '\n' {
			break
		}
		line := strings.TrimRight(string(f.partial), "\r\n")
		if len(f.partial) == maxLine {
			line += "…"
		}
		f.partial = f.partial[:0]
		f.add(line)
	}
	return len(p), nil
}

func (f *logFilter) add(line string) {
	if !f.since.IsZero() {
		if f.accepted == linesAfter || f.accepted == 0 && timeOf(line).Before(f.since) {
			return
		}
		f.accepted++
	}
	origin, text := f.split(line)
	found := func() bool { return f.search == nil || f.search.MatchString(text) }
	if f.origin != "" && origin != f.origin || !found() {
		return
	}
	if origin != "app" {
		if text = credential.Mask(text); !found() { // else a search could spell out what is masked
			return
		}
	}
	if f.lines = append(f.lines, logLine{Origin: origin, Before: text}); len(f.lines) > maxBatch {
		f.lines, f.skipped = f.lines[1:], f.skipped+1
	}
}

// timeOf returns the time of a sidecar's line, which is text or JSON, or zero.
func timeOf(line string) (at time.Time) {
	if m := lineTime.FindStringSubmatch(line); m != nil {
		at, _ = time.Parse(time.RFC3339Nano, m[1])
	}
	return at
}

// split removes the prefix that "dapr logs" prints.
func (f *logFilter) split(line string) (origin, text string) {
	if pod, text, ok := strings.Cut(line, ": "); ok && f.inCluster {
		return pod, shortSidecarLine(text)
	}
	prefix, text, ok := strings.Cut(line, " == ")
	switch {
	case ok && strings.HasPrefix(prefix, "== DAPR"):
		return "sidecar", shortSidecarLine(text)
	case ok && strings.HasPrefix(prefix, "== APP"):
		return "app", text
	}
	return "", line
}

var (
	sidecarLine = regexp.MustCompile(`^time="(\S+)" level=(\w+) msg=(?:"((?:[^"\\]|\\.)*)"|(\S*))(.*)`)
	lineTime    = regexp.MustCompile(`\btime"?[=:]"([^"]+)"`)
	sameFields  = regexp.MustCompile(` (?:app_id|instance|scope|type|ver)=\S+`)
	logLevel    = regexp.MustCompile(`level"?[=:]"?(?:(error|fatal)|warn)|\b(?:(ERROR|FATAL)|WARN(?:ING)?)\b`)
)

// shortSidecarLine leaves out the fields that all lines have, which take more room than the message.
func shortSidecarLine(line string) string {
	m := sidecarLine.FindStringSubmatch(line)
	if m == nil {
		return line
	}
	at, err := time.Parse(time.RFC3339Nano, m[1])
	if err != nil {
		return line
	}
	message := strings.ReplaceAll(m[3], `\"`, `"`) + m[4]
	return at.Local().Format("15:04:05.000 ") + strings.ToUpper(m[2]) + " " + message + sameFields.ReplaceAllString(m[5], "")
}

func (f *logFilter) take() logBatch {
	f.mu.Lock()
	lines, batch := f.lines, logBatch{Skipped: f.skipped}
	f.lines, f.skipped = nil, 0
	f.mu.Unlock()
	for _, l := range lines {
		if m := logLevel.FindStringSubmatch(l.Before[:min(len(l.Before), 100)]); m != nil {
			if l.Tone = "warn"; m[1]+m[2] != "" {
				l.Tone = "bad"
			}
		}
		if f.search != nil {
			at := f.search.FindStringIndex(l.Before)
			l.Before, l.Match, l.After = l.Before[:at[0]], l.Before[at[0]:at[1]], l.Before[at[1]:]
		}
		batch.Lines = append(batch.Lines, l)
	}
	return batch
}

// followLog sends the end of an app's log and then its new lines, also those of later runs.
func followLog(ctx context.Context, r *request, send func(any)) error {
	filter := &logFilter{origin: r.Get("from"), inCluster: r.Source.InCluster()}
	if r.Get("at") != "" {
		at, err := time.Parse(time.RFC3339Nano, r.Get("at"))
		if err != nil {
			return &notice{Icon: "logs", Title: "Invalid timestamp in the URL", Text: "Use a timestamp such as 2026-01-31T12:00:00Z."}
		}
		if !filter.inCluster {
			return sendMoment(r, at, send)
		}
		filter.since = at
	}
	if text := r.Get("q"); text != "" {
		text = strings.ToValidUTF8(text[:min(len(text), maxLine)], "\uFFFD")
		filter.search = regexp.MustCompile("(?i)" + regexp.QuoteMeta(text))
	}
	ended := make(chan error, 1)
	go func() {
		ended <- copyLog(ctx, r, filter, filter.search != nil || filter.origin != "" || !filter.since.IsZero())
	}()
	tick := time.NewTicker(batchEvery)
	defer tick.Stop()
	for first := true; ; first = false {
		select {
		case err := <-ended:
			if err == nil {
				return nil
			}
			return &notice{Icon: "logs", Title: "No logs", Text: `Logs exist only for pods and for apps started with "dapr run" (` + err.Error() + ")."}
		case <-tick.C:
		}
		if batch := filter.take(); first || len(batch.Lines) > 0 {
			send(batch)
		}
	}
}

// sendMoment sends the lines around a time.
func sendMoment(r *request, at time.Time, send func(any)) error {
	moment, err := logs.At(r.Source.Layout, r.Get("id"), at, linesBefore, linesAfter, maxLine)
	if err != nil {
		return &notice{Icon: "logs", Title: "No logs for this time", Text: `Logs exist only for apps started with "dapr run", and old logs are removed (` + err.Error() + ")."}
	}
	shown := func(lines []string) []logLine {
		var f logFilter
		_, _ = io.WriteString(&f, strings.Join(append(lines, ""), "\n")) // it never fails
		return f.take().Lines
	}
	send(logBatch{At: at, Earlier: shown(moment.Before), Lines: shown(moment.After)})
	return nil
}

// copyLog returns only with an error, or when ctx has ended.
func copyLog(ctx context.Context, r *request, w io.Writer, searching bool) error {
	id, tail := r.Get("id"), maxBatch/5
	if r.Source.InCluster() {
		if searching {
			tail = maxSearched
		}
		return r.Source.Cluster.FollowSidecars(ctx, r.Source.Namespace, id, w, tail)
	}
	if searching {
		tail = -1
	}
	return logs.FollowRuns(ctx, r.Source.Layout, w, id, tail)
}
