package cmdutil

import (
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/briandowns/spinner"

	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// Status is the kind of a status line, as --log-as-json prints it.
type Status string

// The kinds of status lines.
const (
	Success Status = "success"
	Failure Status = "failure"
	Warning Status = "warning"
	Info    Status = "info"
	Pending Status = "pending"
)

var symbols = map[Status]string{
	Success: "✅  ",
	Failure: "❌  ",
	Warning: "⚠  ",
	Info:    "ℹ️  ",
	Pending: "⌛  ",
}

// Printer prints status lines: failures to the error stream, all others to the
// output stream, unless that has data: see SetFormat. Goroutines may share it.
type Printer struct {
	streams *iostreams.IOStreams
	now     func() time.Time
	asJSON  func() bool
	// format is the command's output format, such as "json".
	format string
	// rewrite changes the commands that a line suggests. It may be nil.
	rewrite atomic.Pointer[func(string) string]
	mu      sync.Mutex
}

// NewPrinter returns a Printer. It calls asJSON for every line, because the flag is
// parsed after the printer is made.
func NewPrinter(streams *iostreams.IOStreams, now func() time.Time, asJSON func() bool) *Printer {
	return &Printer{streams: streams, now: now, asJSON: asJSON}
}

// SetFormat tells the printer the format of the command's output, before the command runs. With json and yaml, all
// lines go to the error stream. With json, they are JSON too.
func (p *Printer) SetFormat(format string) { p.format = format }

// SetRewrite makes the printer pass each line through a function, which must leave its own results unchanged.
func (p *Printer) SetRewrite(rewrite func(string) string) { p.rewrite.Store(&rewrite) }

// Rewritten returns a text as a status line would have it, for advice that is printed in another way.
func (p *Printer) Rewritten(text string) string {
	if rewrite := p.rewrite.Load(); rewrite != nil {
		return (*rewrite)(text)
	}
	return text
}

// IsJSON reports whether status lines are JSON objects.
func (p *Printer) IsJSON() bool { return p.format == "json" || p.asJSON() }

// Exit prints the failure with which a command ends. reason is an error, or text.
func (p *Printer) Exit(code int, reason any) {
	p.write(p.streams.ErrOut, statusLine{Status: Failure, ExitCode: code}, "%v", []any{reason})
}

// Success prints that an action succeeded.
func (p *Printer) Success(format string, args ...any) { p.print(Success, format, args) }

// Failure prints that an action failed.
func (p *Printer) Failure(format string, args ...any) { p.print(Failure, format, args) }

// Warning prints a problem that the user should look into.
func (p *Printer) Warning(format string, args ...any) { p.print(Warning, format, args) }

// Info prints a piece of information.
func (p *Printer) Info(format string, args ...any) { p.print(Info, format, args) }

// Pending prints that an action has begun.
func (p *Printer) Pending(format string, args ...any) { p.print(Pending, format, args) }

// Line prints msg as one status line to w.
func (p *Printer) Line(w io.Writer, kind Status, msg string) { p.Linef(w, kind, "%s", msg) }

// Linef prints a status line to w. The arguments may have text from files and apps: see printable.Sprintf.
func (p *Printer) Linef(w io.Writer, kind Status, format string, args ...any) {
	p.write(w, statusLine{Status: kind}, format, args)
}

// statusLine is a status line in JSON. The names are a contract with scripts.
type statusLine struct {
	Time   time.Time `json:"time"`
	Status Status    `json:"status"`
	Msg    string    `json:"msg"`
	// ErrorCode is the code of the sidecar's error, and ExitCode is in the command's last line. Only -o json has them.
	ErrorCode string `json:"errorCode,omitempty"`
	ExitCode  int    `json:"exitCode,omitempty"`
}

func (p *Printer) write(w io.Writer, line statusLine, format string, args []any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if IsData(p.format) {
		w = p.streams.ErrOut
	}
	if p.IsJSON() {
		line.Time, line.Msg = p.now().UTC(), p.Rewritten(iostreams.Plain(fmt.Sprintf(format, args...)))
		for _, arg := range args {
			if err, ok := arg.(error); ok {
				line.ErrorCode = sidecarapi.ErrorCode(err)
			}
		}
		if p.format != "json" {
			line.ErrorCode, line.ExitCode = "", 0
		}
		_ = WriteLine(w, line) // nobody is left to tell when the output is gone
		return
	}
	prefix := ""
	if p.streams.SymbolsEnabled() {
		prefix = symbols[line.Status]
	}
	fmt.Fprintln(w, prefix+p.Rewritten(printable.Sprintf(format, args...)))
}

func (p *Printer) print(kind Status, format string, args []any) {
	w := p.streams.Out
	if kind == Failure {
		w = p.streams.ErrOut
	}
	p.Linef(w, kind, format, args...)
}

// Spin shows msg as an action in progress: with a spinner on a terminal, else as a
// pending line. Call done when the action ends. It prints msg again, as a success,
// or as a failure when err is not nil.
func (p *Printer) Spin(msg string) (done func(err error)) {
	stop := func() {}
	if out, ok := p.streams.Out.(*os.File); ok && p.streams.CanAnimate() && !p.asJSON() && !IsData(p.format) {
		s := spinner.New(spinner.CharSets[0], 100*time.Millisecond,
			spinner.WithWriterFile(out),
			spinner.WithSuffix("  "+printable.Line(msg)),
			// A program killed while it spins must leave the cursor visible.
			spinner.WithHiddenCursor(false))
		if p.streams.ColorEnabled() {
			_ = s.Color("cyan")
		}
		s.Start()
		stop = s.Stop
	} else {
		p.Pending("%s", msg)
	}
	return func(err error) {
		stop()
		if err != nil {
			p.Failure("%s", msg)
			return
		}
		p.Success("%s", msg)
	}
}
