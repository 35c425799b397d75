package schedulerservice

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// daprsDirectories returns the directories below --etcd-data-dir in which Dapr's scheduler has left its etcd. Their
// paths begin with NAMESPACE-ID, and may go on with the version of its format.
func daprsDirectories(dataDir string) (found []string) {
	entries, _ := os.ReadDir(dataDir) // it may not exist yet
	for _, entry := range entries {
		ours := strings.Contains(entry.Name(), ".etcd")
		if ours || !strings.Contains(entry.Name(), "-") {
			continue
		}
		for _, version := range []string{"dapr-0.1", ""} {
			dir := filepath.Join(dataDir, entry.Name(), version, "member")
			if _, err := os.Stat(dir); err == nil || errors.Is(err, fs.ErrPermission) { // Dapr's may have run as root
				found = append(found, dir)
				break
			}
		}
	}
	return found
}

// lookForDaprsKeys warns of Dapr's jobs in the user's etcd. In Kubernetes, "dapr migrate" moves them.
func (r *replica) lookForDaprsKeys(ctx context.Context, etcd clientv3.KV) {
	if r.options.kubernetes() || r.options.prefix == embeddedPrefix {
		return
	}
	const jobs = embeddedPrefix + "jobs/"
	// The user of etcd may lack the permission, and the election reports any other error.
	if keys, err := etcd.Get(ctx, jobs, clientv3.WithPrefix(), clientv3.WithCountOnly()); err == nil && keys.Count > 0 {
		r.warnOfDaprsJobs("the keys " + jobs + "* of your etcd")
	}
}

func (r *replica) warnOfDaprsJobs(place string) {
	r.Log.Warn(fmt.Sprintf(`Dapr's scheduler has left data in %s. Its jobs and reminders do not fire until you move them: `+
		`run "dapr scheduler export" with Dapr's scheduler and CLI, and "dapr scheduler import --admin-port %d" on this scheduler's machine or in its container. `+
		`Then delete that data to end this warning. See "Move the jobs of Dapr's scheduler" in the documentation`, place, r.adminPort))
}
