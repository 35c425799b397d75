package initcmd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/backup/clusterbackup"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
)

const backupFlag = "from-backup"

// checkRestore never lets the command go on without the backup, as it does without other flags that have no effect.
func (opts *initOptions) checkRestore() error {
	switch o := &opts.cluster; {
	case !o.given(backupFlag):
		return nil
	case !opts.Kubernetes || o.dev:
		return cmdutil.FlagErrorf("--from-backup needs --kubernetes, and does not work with --dev")
	case o.backup == "", o.backup == cmdutil.StandardStream && opts.IOStreams.IsStdinTTY():
		return cmdutil.FlagErrorf("--from-backup must name a file, or be - with standard input redirected")
	}
	return nil
}

func restoreRun(ctx context.Context, opts *initOptions) error {
	o := &opts.cluster
	file, err := opts.readBackup()
	if err != nil {
		return fmt.Errorf("--from-backup %s: %w", o.backup, err)
	}
	values, err := o.restoredValues(file.Values, opts.Now())
	if err != nil {
		return err
	}
	cluster, err := opts.Cluster()
	if err != nil {
		return err
	}
	if _, err := cluster.ServerVersion(ctx); err != nil { // Its error explains an unreachable cluster.
		return err
	}
	for _, note := range opts.notes {
		opts.Status.Info("%s", note)
	}
	opts.Status.Info("Restoring the backup of version %s from %s into %s", file.Runtime, file.Created.Format(time.RFC3339), cluster)
	restore := clusterbackup.Restore{
		Cluster: clusterbackup.In(cluster, cmp.Or(o.namespace, file.Namespace)),
		File:    file, Installer: installer.New(cluster), Report: opts.Status,
		Values: values, Timeout: time.Duration(o.timeout) * time.Second, Now: opts.Now(),
	}
	if err := restore.Run(ctx); err != nil {
		return err
	}
	opts.Status.Success("Success! The control plane is restored in the namespace %s. Deploy your apps, and then run: dapr doctor -k", restore.Namespace)
	return nil
}

func (opts *initOptions) readBackup() (*clusterbackup.File, error) {
	if opts.cluster.backup == cmdutil.StandardStream {
		return clusterbackup.Read(opts.IOStreams.In)
	}
	file, err := os.Open(opts.cluster.backup)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return clusterbackup.Read(file)
}

// restoredValues applies the given flags, but not the defaults of the others, to a backup's values.
func (o *clusterOptions) restoredValues(saved helm.Values, now time.Time) (helm.Values, error) {
	return o.override(saved.Clone(), now)
}
