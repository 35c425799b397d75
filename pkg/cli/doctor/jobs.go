package doctor

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/system/boltfile"
)

// checkJobs checks that the local scheduler can read its file.
func checkJobs(ctx context.Context, m *Machine) ([]Finding, error) {
	path := localservice.JobsData(m.Layout.LocalService())
	jobs, err := countJobs(ctx, path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, nil
	case errors.Is(err, bolterrors.ErrTimeout):
		return []Finding{okay("the scheduler has opened %s", path)}, nil
	case err != nil:
		found := problem("the file of the jobs, %s, cannot be read: %v", path, err).WithEffect("jobs and reminders neither fire nor can be added")
		if errors.Is(err, fs.ErrPermission) {
			return []Finding{found.WithFix("chmod u+rw %s", path)}, nil
		}
		return []Finding{found.WithFix("restore it from a backup or, to begin without jobs: mv %s %s.old", path, path)}, nil
	}
	return []Finding{okay("%s can be read; jobs and reminders: %d", path, jobs)}, nil
}

// countJobs goes through the whole file, without changing it.
func countJobs(ctx context.Context, path string) (jobs int, err error) {
	db, err := boltfile.Open(path, bbolt.Options{Timeout: time.Millisecond, ReadOnly: true, PreLoadFreelist: true})
	if err != nil {
		return 0, err
	}
	defer db.Close()
	count := func(_, _ []byte) error {
		jobs++
		return ctx.Err()
	}
	err = boltfile.Guard(func() error {
		return db.View(func(tx *bbolt.Tx) error {
			return tx.ForEach(func(_ []byte, b *bbolt.Bucket) error { return b.ForEach(count) })
		})
	})
	return jobs, err
}
