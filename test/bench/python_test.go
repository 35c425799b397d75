package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// startPython runs a baseline that responds to each line with its nanoseconds and the IDs that it has found.
func startPython(b *testing.B, args ...string) func(b *testing.B, request ...any) (time.Duration, []string) {
	b.Helper()
	cmd := exec.Command("../../.cache/python/bench/bin/python", args...)
	cmd.Env = append(os.Environ(), "OPENBLAS_NUM_THREADS=1")
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	require.NoError(b, err)
	out, err := cmd.StdoutPipe()
	require.NoError(b, err)
	require.NoError(b, cmd.Start(), "run .ci/deps bench")
	b.Cleanup(func() {
		in.Close()
		require.NoError(b, cmd.Wait())
	})
	lines := bufio.NewScanner(out)
	return func(b *testing.B, request ...any) (time.Duration, []string) {
		b.Helper()
		fmt.Fprintln(in, request...)
		require.True(b, lines.Scan(), "%s has ended", args[0])
		fields := strings.Fields(lines.Text())
		took, err := time.ParseDuration(fields[0] + "ns")
		require.NoError(b, err)
		return took, fields[1:]
	}
}
