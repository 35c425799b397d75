package runner

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/system/signals"
)

// Adviser turns the warnings of a run's sidecars into status lines. The goroutines of all apps call it concurrently.
type Adviser interface {
	// Open is called before the first sidecar starts, and stop after the last one has ended.
	Open(ctx context.Context, apps []RunOptions, report Reporter) (stop func())
	// Read gets each line of a sidecar's output, and holds up that output until it returns. logIsShown says that the
	// whole log is on the screen.
	Read(appID, line string, logIsShown bool) LineUse
	// Outages names what the apps use and what cannot work, such as "the actors of shop". It is called when the apps
	// listen, and may wait a moment for their sidecars.
	Outages(ctx context.Context) []string
	// Changed is called when an app starts again because of a changed file or a request. It does not block.
	Changed()
}

// LineUse says what happens to a line of a sidecar's output.
type LineUse int

// The uses of a line.
const (
	// ShowLine treats the line as a run without an Adviser does.
	ShowLine LineUse = iota
	// HideLine writes it only to the log files.
	HideLine
	// DropLine writes it nowhere.
	DropLine
)

// connectAdviser lets the Adviser read the sidecar's output, whose Filter must be set already.
func (r *run) connectAdviser(out *logs.Output) {
	if r.Adviser == nil {
		return
	}
	r.adviserHasLog = out.Filter != nil || r.Background != nil
	out.Intercept = func(line string) (show, log bool) {
		use := r.Adviser.Read(r.AppID, line, !r.adviserHasLog)
		return use == ShowLine, use != DropLine
	}
}

// consoleReporter prints status lines between the lines of the programs.
type consoleReporter struct {
	console *logs.Console
	report  Reporter
}

func (c consoleReporter) Info(format string, args ...any) {
	c.say(c.report.Info, format, args...)
}

func (c consoleReporter) Success(format string, args ...any) {
	c.say(c.report.Success, format, args...)
}

func (c consoleReporter) Warning(format string, args ...any) {
	c.say(c.report.Warning, format, args...)
}

func (c consoleReporter) Failure(format string, args ...any) {
	c.say(c.report.Failure, format, args...)
}

// say survives a closed or full pipe. Advice can come at any time, and a script may have stopped reading when the apps
// were up.
func (c consoleReporter) say(line func(string, ...any), format string, args ...any) {
	c.console.Offer(func(format string, args ...any) {
		stop := signals.SurviveClosedPipe()
		defer stop()
		line(format, args...)
	}, format, args...)
}
