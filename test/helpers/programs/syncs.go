package programs

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// A SyncTrace has the fsync and fdatasync calls that programs have completed. It needs Linux and strace.
type SyncTrace struct {
	// Dir has a launcher with the name of each program. The program keeps the launcher's process ID.
	Dir string

	tb testing.TB
}

// TraceSyncs writes launchers that run the programs under strace. Each sync takes longer by the delay, as on a slow disk.
func TraceSyncs(tb testing.TB, delay time.Duration, programs ...string) *SyncTrace {
	tb.Helper()
	strace, err := exec.LookPath("strace")
	require.NoError(tb, err, `run ".ci/deps servers"`)
	s := &SyncTrace{Dir: tb.TempDir(), tb: tb}
	options := "--daemonize --follow-forks --seccomp-bpf --quiet=all --decode-fds=path --successful-only --signal=none --trace=fsync,fdatasync"
	if delay > 0 {
		options += fmt.Sprintf(" --inject=fsync,fdatasync:delay_enter=%d", delay.Microseconds())
	}
	for _, program := range programs {
		path, err := filepath.Abs(program)
		require.NoError(tb, err)
		script := fmt.Sprintf("#!/bin/sh\nexec '%s' %s --output='%s'/$$.syncs '%s' \"$@\"\n", strace, options, s.Dir, path)
		require.NoError(tb, os.WriteFile(filepath.Join(s.Dir, filepath.Base(program)), []byte(script), 0o700))
	}
	return s
}

var syncedPath = regexp.MustCompile(`sync\(\d+<(.*)>`)

// Count returns how often a file or directory whose path matches the regular expression was synced. strace records a
// call before it lets the thread go on, so the count includes each sync that has preceded a response.
func (s *SyncTrace) Count(pattern string) (count int) {
	s.tb.Helper()
	wanted := regexp.MustCompile(pattern)
	traces, err := filepath.Glob(filepath.Join(s.Dir, "*.syncs"))
	require.NoError(s.tb, err)
	for _, trace := range traces {
		text, err := os.ReadFile(trace)
		require.NoError(s.tb, err)
		for _, match := range syncedPath.FindAllSubmatch(text, -1) {
			if wanted.Match(match[1]) {
				count++
			}
		}
	}
	return count
}
