package clusterbackup_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/backup/clusterbackup"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// unready installs a control plane that never becomes ready.
type unready struct{ *site }

func (unready) InstallAnywhere(ctx context.Context, o installer.InstallOptions, _ installer.Reporter) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	<-ctx.Done()
	return "", ctx.Err()
}

func TestJobsInPostgreSQL(t *testing.T) {
	file, release := backUp(t, "dapr_scheduler.postgresql.secretName=database")
	require.Len(t, file.Jobs.Records, 1)
	require.Contains(t, file.Parts(), "Secret database")
	withoutJobs := &clusterbackup.File{Header: file.Header}
	withoutJobs.HasJobs = false
	ofErasedNamespace := *file
	ofErasedNamespace.Jobs.Records = []schedulerapi.Record{{Key: schedulerapi.Key{Namespace: "erased"}}}

	const sinceTheFile = "created after 2026-01-02T03:04:05Z may be missing"
	for name, c := range map[string]struct {
		file           *clusterbackup.File
		data, lastUsed string
		imports        int
		warning        string
	}{
		"a surviving database":                       {file, "old", "", 0, "^$"},
		"a lost database":                            {file, "new", "", 1, sinceTheFile},
		"a database that is older than the file":     {file, "old", "2026-01-01T00:00:00Z", 1, sinceTheFile},
		"a database that is newer than the file":     {file, "old", "2026-01-03T00:00:00Z", 0, "last used at 2026-01-03T00:00:00Z"},
		"an erased namespace":                        {&ofErasedNamespace, "old", "", 0, "1 job of the namespace erased, and the scheduler has none"},
		"a file without jobs and its database":       {withoutJobs, "old", "", 0, "^$"},
		"a file without jobs and an older database":  {withoutJobs, "old", "2026-01-01T00:00:00Z", 0, "last used at 2026-01-01T00:00:00Z"},
		"a file without jobs and without a database": {withoutJobs, "new", "", 0, "all jobs and reminders from before new may be missing"},
	} {
		t.Run(name, func(t *testing.T) {
			s := siteWithRecord(t, schedulerapi.LastUsedKey, c.lastUsed)
			s.data = c.data
			require.NoError(t, s.restore(c.file).Run(t.Context()))
			require.Len(t, s.imported(), c.imports)
			require.Regexp(t, c.warning, s.warnings)
			require.False(t, s.closed(t.Context()))
			require.Empty(t, s.outdated(t, release))
		})
	}
	for resumed, imports := range map[string]int{"2026-01-01T12:00:00.5Z": 0, "2026-01-03T00:00:00.5Z": 1} {
		t.Run("an older database that has been in use since "+resumed, func(t *testing.T) {
			known := map[string]string{schedulerapi.LastUsedKey: "2026-01-01T00:00:00Z", schedulerapi.ResumedKey: resumed}
			s := newSite(t, &corev1.ConfigMap{ObjectMeta: named(schedulerapi.RecoveryConfigMap), Data: known})
			s.data = "old"
			require.NoError(t, s.restore(file).Run(t.Context()))
			require.Len(t, s.imported(), imports)
		})
	}
	t.Run("a living old scheduler", func(t *testing.T) {
		s := siteWithRecord(t, schedulerapi.RivalKey, "old")
		restore := s.restore(file)
		restore.Installer = unready{s}
		require.ErrorContains(t, restore.Run(t.Context()), "another installation still runs")
	})
}

func siteWithRecord(t *testing.T, key, value string) *site {
	t.Helper()
	return newSite(t, &corev1.ConfigMap{ObjectMeta: named(schedulerapi.RecoveryConfigMap), Data: map[string]string{key: value}})
}
