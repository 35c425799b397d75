//go:build !windows

package runner

import (
	"fmt"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/logs"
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
