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

	"github.com/hyperdapr/dapr/test/helpers/eventually"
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

// These are the most resident memory that the idle control plane may use, in kB.
const (
	// ownLimit is for the heaps and stacks of all services. It does not depend on the page cache.
	ownLimit = 50_000
	// totalLimit also has the pages of their program. Each process counts its share of a page, so a
	// program that the services did not share would count five times.
	totalLimit = 100_000
)

// idleMemory measures the resident memory of the control plane's five services.
func idleMemory(t *testing.T, c cluster) {
	var figures string
	// Memory needed at the start is released after a while.
	eventually.NoError(t, time.Minute, func() error {
		own, total := 0, 0
		figures = ""
		for _, p := range c.podsIn(t, controlPlane, "app.kubernetes.io/part-of=dapr,app!="+schedulerBackup) {
			for pid, name := range c.processes(t, p) {
				anonymous, share := memory(t, pid, "Anonymous"), memory(t, pid, "Pss")
				own, total = own+anonymous, total+share
				figures += fmt.Sprintf("%s %d kB, with its share of the program %d kB\n", name, anonymous, share)
			}
		}
		figures += fmt.Sprintf("all %d kB, with the program %d kB", own, total)
		if strings.Count(figures, "\n") < 5 || own > ownLimit || total > totalLimit {
			return fmt.Errorf("the limits for five services are %d kB, and %d kB with the program:\n%s", ownLimit, totalLimit, figures)
		}
		return nil
	})
	t.Log(figures)
}

// memory returns a figure from the smaps_rollup of a process, in kB.
func memory(t *testing.T, pid int, figure string) int {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
	require.NoError(t, err)
	_, rest, found := strings.Cut(string(status), "\n"+figure+":")
	require.True(t, found, string(status))
	kB, err := strconv.Atoi(strings.Fields(rest)[0])
	require.NoError(t, err)
	return kB
}
