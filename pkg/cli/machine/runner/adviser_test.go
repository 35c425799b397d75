//go:build !windows

package runner

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
)

// stdoutReporter prints warnings to the standard output of the process.
type stdoutReporter struct{ Reporter }

func (stdoutReporter) Warning(format string, args ...any) { fmt.Fprintf(os.Stdout, format, args...) }

func TestAdviceThatNobodyReadsDoesNotEndTheRun(t *testing.T) {
	const variable = "TEST_CLOSED_PIPE"
	if os.Getenv(variable) != "" {
		consoleReporter{new(logs.Console), stdoutReporter{}}.Warning("a call has failed")
		exitOn(nil) // The result of the test would be another write.
	}
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	defer writer.Close()
	require.NoError(t, reader.Close())

	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), variable+"=true")
	cmd.Stdout = writer
	require.NoError(t, cmd.Run())
}

// blockedReporter is a full pipe, until the channel is closed.
type blockedReporter struct {
	Reporter
	read <-chan struct{}
}

func (r blockedReporter) Warning(string, ...any) { <-r.read }

func TestAdviceThatNobodyReadsDoesNotHoldUpASidecar(t *testing.T) {
	read := make(chan struct{})
	defer close(read)
	console := new(logs.Console)
	report := consoleReporter{console, blockedReporter{read: read}}
	sidecar := &logs.Output{Console: console, Filter: logs.HideAll, Log: io.Discard, Merged: io.Discard}
	sidecar.Intercept = func(line string) (show, log bool) {
		report.Warning("%s", line)
		return false, true
	}

	written := make(chan struct{})
	go func() {
		defer close(written)
		for range 100 {
			fmt.Fprintln(sidecar, "a call has failed")
		}
	}()
	select {
	case <-written:
	case <-time.After(20 * time.Second):
		t.Fatal("the output of the sidecar is blocked")
	}
}
