package logs

import (
	"bytes"
	"cmp"
	"io"
	"strings"
	"sync"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/internal/monitoring/logsearch"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/logs"
)

// longestLine is the length in bytes from which a line of a pod is split, as those on this machine are.
const longestLine = 1 << 20

// jsonLog prints each line as a JSON object. Goroutines may share it.
type jsonLog struct {
	mu     sync.Mutex
	out    io.Writer
	parser logsearch.Parser
}

func (j *jsonLog) encode(e logsearch.Entry, line string) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return cmdutil.WriteLine(j.out, j.parser.Parse(e, line))
}

// local prints a line of an app on this machine.
func (j *jsonLog) local(appID string, line logs.Line) error {
	return j.encode(logsearch.Entry{App: appID, Time: line.Time}, line.Text)
}

// fromPods calls read with the writer for a log in a cluster. Unless known names the pod, each line begins with it.
func (opts *logsOptions) fromPods(text io.Writer, known logsearch.Entry, read func(io.Writer) error) error {
	if opts.json == nil {
		return read(text)
	}
	w := &podLog{log: opts.json, known: known}
	err := read(w)
	return cmp.Or(err, w.flush())
}

// podLog divides what it gets into lines.
type podLog struct {
	log     *jsonLog
	known   logsearch.Entry
	partial []byte
}

// Write implements io.Writer.
func (w *podLog) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		w.partial = append(w.partial, part...)
		if !bytes.HasSuffix(part, []byte("\n")) && len(w.partial) < longestLine {
			continue
		}
		if err := w.flush(); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

func (w *podLog) flush() error {
	e, line := w.known, string(w.partial)
	if line == "" {
		return nil
	}
	if e.Pod == "" {
		e.Pod, line, _ = strings.Cut(line, ": ")
	}
	w.partial = w.partial[:0]
	return w.log.encode(e, line)
}

// sidecarsOf returns what is known of the lines of an app's sidecars. pod may be "".
func sidecarsOf(appID, pod string) logsearch.Entry {
	return logsearch.Entry{App: appID, Source: "sidecar", Pod: pod}
}
