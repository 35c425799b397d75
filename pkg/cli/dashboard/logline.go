package dashboard

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"time"
)

// maxLine is how much of a log line is shown, in bytes.
const maxLine = 4 << 10

// level is the severity of a log line. A line that names none counts as information.
type level int

const (
	levelInfo level = iota
	levelWarn
	levelError
)

type logLine struct {
	App  string
	Time time.Time
	// Origin is "app", "sidecar", or the pod.
	Origin string
	Level  level
	// Match is the first place with the text of the search. Until the line is sent, Before has all text.
	Before, Match, After string
	// Context marks a line that is shown only because it is near a match, and Gap one that follows omitted lines.
	Context, Gap bool
}

var (
	sidecarLine = regexp.MustCompile(`^time="\S+" level=(\w+) msg=(?:"((?:[^"\\]|\\.)*)"|(\S*))(.*)`)
	lineTime    = regexp.MustCompile(`\btime"?[=:]"([^"]+)"`)
	sameFields  = regexp.MustCompile(` (?:app_id|instance|scope|type|ver)=\S+`)
	// logLevel finds a field, a word in capitals, the prefix of .NET, or the start of a crash or a stack trace.
	logLevel = regexp.MustCompile(`(?i:level|levelname|severity)"?[=:] ?"?(\w+)|\b(DEBUG|INFO|WARN|WARNING|ERROR|FATAL|CRITICAL|SEVERE)\b|` +
		`^(info|warn|fail|crit|panic): |^(Traceback) \(|^[\w.]*(Error|Exception)\b[^:]*: `)
	// lineTrace finds a field such as trace_id, or the value of traceparent.
	lineTrace = regexp.MustCompile(`(?i)trace[_.-]?id["':= ]+([0-9a-f]{32})\b|\b00-([0-9a-f]{32})-[0-9a-f]{16}-`)
)

// levelOf returns the first level that the start of a line names.
func levelOf(text string) level {
	m := logLevel.FindStringSubmatch(text[:min(len(text), 200)])
	if m == nil {
		return levelInfo
	}
	switch strings.ToLower(cmp.Or(m[1:]...)) {
	case "warn", "warning", "40": // the numbers are those of pino and bunyan
		return levelWarn
	case "error", "fatal", "critical", "severe", "fail", "crit", "panic", "traceback", "exception", "50", "60":
		return levelError
	}
	return levelInfo
}

// timeOf returns the time of a sidecar's line, which is text or JSON, or zero.
func timeOf(line string) (at time.Time) {
	if m := lineTime.FindStringSubmatch(line); m != nil {
		at, _ = time.Parse(time.RFC3339Nano, m[1])
	}
	return at
}

// splitLine removes the prefix that "dapr logs" prints, and cuts the line to maxLine.
func splitLine(line string, inCluster bool) (origin, text string) {
	if line = strings.TrimRight(line, "\r\n"); len(line) > maxLine {
		line = line[:maxLine] + "…"
	}
	if pod, text, ok := strings.Cut(line, ": "); ok && inCluster {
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

// shortSidecarLine leaves out the fields that all lines have, which take more room than the message.
func shortSidecarLine(line string) string {
	m := sidecarLine.FindStringSubmatch(line)
	if m == nil {
		return line
	}
	return strings.ToUpper(m[1]) + " " + strings.ReplaceAll(m[2], `\"`, `"`) + m[3] + sameFields.ReplaceAllString(m[4], "")
}

// Tone is that of the level.
func (l logLine) Tone() string { return [...]string{"", "warn", "bad"}[l.Level] }

// Hue is the colour of the app.
func (l logLine) Hue() string { return huesOf([]string{l.App})[l.App] }

// Clock returns the time, with the date unless that is today.
func (l logLine) Clock() string {
	if at := l.Time.Local(); at.Format(time.DateOnly) != time.Now().Format(time.DateOnly) {
		return at.Format("Jan 2, 15:04:05.000")
	}
	return l.Time.Local().Format("15:04:05.000")
}

// Trace returns the link to the trace that the line names. A warning or an error that names none leads to the app's
// traces up to its time. Otherwise it returns nil.
func (l logLine) Trace() *related {
	if m := lineTrace.FindStringSubmatch(l.Before + l.Match + l.After); m != nil && strings.Trim(m[1]+m[2], "0") != "" {
		return &related{Label: "Trace", Link: link("trace", "id", strings.ToLower(m[1]+m[2]))}
	}
	if l.Level == levelInfo || l.Time.IsZero() || isContinuation(l.Before) {
		return nil
	}
	const early = 25 * time.Millisecond // the time of a line is not exact
	return &related{Label: "Traces at this time", Link: link("traces", "app", l.App, "page", fmt.Sprint(l.Time.Add(early).UnixMilli(), "-0"))}
}

// isContinuation reports whether a line belongs to the one before, as those of a stack trace do.
func isContinuation(text string) bool {
	return strings.HasPrefix(text, " ") || strings.HasPrefix(text, "\t")
}
