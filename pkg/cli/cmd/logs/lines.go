package logs

import (
	"bytes"
	"cmp"
	"io"
	"math"

	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/logsearch"
)

// allSources is the default of --source.
const allSources = "all"

// shows reports whether --source selects a line of this machine.
func (opts *logsOptions) shows(line string) bool {
	return opts.source == allSources || opts.source == logsearch.OriginOf(line)
}

// printJSON prints a line of an app on this machine, if --source selects it.
func (opts *logsOptions) printJSON(appID string, line logs.Line) error {
	if !opts.shows(line.Text) {
		return nil
	}
	return opts.json.encode(logsearch.Entry{App: appID, Time: line.Time}, line.Text)
}

// printText calls read with the writer for the logs of this machine.
func (opts *logsOptions) printText(read func(io.Writer) error) error {
	out, onTerminal := opts.IOStreams.Out, opts.IOStreams.IsStdoutTTY()
	if opts.source == allSources && !onTerminal {
		return read(out)
	}
	const whole = math.MaxInt // The lines in the files have a limit.
	return eachLine(read, whole, func(line string) error {
		if !opts.shows(line) {
			return nil
		}
		if onTerminal {
			line = logsearch.Shorten(line)
		}
		_, err := io.WriteString(out, line)
		return err
	})
}

// eachLine passes what read writes to visit, line by line and with the line feeds. It splits a line from longest bytes on.
func eachLine(read func(io.Writer) error, longest int, visit func(line string) error) error {
	w := &lineWriter{visit: visit, longest: longest}
	err := read(w)
	return cmp.Or(err, w.flush())
}

// lineWriter divides what it gets into lines.
type lineWriter struct {
	visit   func(line string) error
	longest int
	partial []byte
}

// Write implements io.Writer.
func (w *lineWriter) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		w.partial = append(w.partial, part...)
		if !bytes.HasSuffix(part, []byte("\n")) && len(w.partial) < w.longest {
			continue
		}
		if err := w.flush(); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func (w *lineWriter) flush() error {
	line := string(w.partial)
	if line == "" {
		return nil
	}
	w.partial = w.partial[:0]
	return w.visit(line)
}
