//go:build kubernetes

package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// processes returns the names of a pod's processes by their pid on this machine,
// without the pause container.
func (c cluster) processes(t *testing.T, p pod) map[int]string {
	t.Helper()
	groups, err := filepath.Glob("/proc/[0-9]*/cgroup")
	require.NoError(t, err)
	found := make(map[int]string)
	for _, file := range groups {
		group, err := os.ReadFile(file)
		if err != nil || !strings.Contains(string(group), p.Metadata.UID) {
			continue // it has ended, or belongs to another pod
		}
		dir := filepath.Dir(file)
		name, err := os.ReadFile(filepath.Join(dir, "comm"))
		if err != nil || strings.TrimSpace(string(name)) == "pause" {
			continue
		}
		pid, err := strconv.Atoi(filepath.Base(dir))
		require.NoError(t, err)
		found[pid] = strings.TrimSpace(string(name))
	}
	return found
}

// memoryLimit is the most resident memory that the idle control plane may use, in kB.
const memoryLimit = 100_000

// idleMemory measures the resident memory of the control plane. Its services share the pages of
// one program, which count once.
func idleMemory(t *testing.T, c cluster) {
	// Memory needed at the start is released after a while.
	var figures string
	look := func() error {
		sum, program := 0, 0
		figures = ""
		for _, p := range c.podsIn(t, "dapr-system", "app.kubernetes.io/part-of=dapr") {
			for pid, name := range c.processes(t, p) {
				kB := memory(t, pid, "RssAnon")
				sum += kB
				program = max(program, memory(t, pid, "RssFile"))
				figures += fmt.Sprintf("%s %d kB\n", name, kB)
			}
		}
		sum += program
		figures += fmt.Sprintf("their program %d kB, all %d kB", program, sum)
		if strings.Count(figures, "\n") < 5 || sum > memoryLimit {
			return fmt.Errorf("the limit for five services is %d kB:\n%s", memoryLimit, figures)
		}
		return nil
	}
	eventually(t, time.Minute, look)
	t.Log(figures)
}

// memory returns a figure from the status of a process, in kB.
func memory(t *testing.T, pid int, figure string) int {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	require.NoError(t, err)
	_, rest, found := strings.Cut(string(status), "\n"+figure+":")
	require.True(t, found, string(status))
	kB, err := strconv.Atoi(strings.Fields(rest)[0])
	require.NoError(t, err)
	return kB
}
