package cmdutil

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/briandowns/spinner"

	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/printable"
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
// output stream. Goroutines may share it.
type Printer struct {
	streams *iostreams.IOStreams
	now     func() time.Time
	asJSON  func() bool
	mu      sync.Mutex
}

// NewPrinter returns a Printer. It calls asJSON for every line, because the flag is
// parsed after the printer is made.
func NewPrinter(streams *iostreams.IOStreams, now func() time.Time, asJSON func() bool) *Printer {
	return &Printer{streams: streams, now: now, asJSON: asJSON}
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
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.asJSON() {
		line := struct {
			Time   time.Time `json:"time"`
			Status Status    `json:"status"`
			Msg    string    `json:"msg"`
		}{p.now().UTC(), kind, iostreams.Plain(fmt.Sprintf(format, args...))}
		enc := json.NewEncoder(w)
		enc.SetEscapeHTML(false)
		_ = enc.Encode(line) // nobody is left to tell when the output is gone
		return
	}
	prefix := ""
	if p.streams.SymbolsEnabled() {
		prefix = symbols[kind]
	}
	fmt.Fprintln(w, prefix+printable.Sprintf(format, args...))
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
	if out, ok := p.streams.Out.(*os.File); ok && p.streams.CanAnimate() && !p.asJSON() {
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
