package doctor

import (
	"context"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hyperdapr/dapr/pkg/cli/backup/clusterbackup"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
)

// oldJobs is the age at which a backup file with jobs is out of date.
const oldJobs = 7 * 24 * time.Hour

// checkBackupFile compares the control plane with the last file of "dapr backup". Only production needs such a file.
func checkBackupFile(ctx context.Context, s *snapshot) ([]Finding, error) {
	const save = "dapr backup -k -o cluster.backup"
	cluster := clusterbackup.In(s.Client, s.namespace)
	last, err := cluster.Record(ctx)
	switch {
	case apierrors.IsNotFound(err):
		return nil, nil // checkCertificates reports it
	case err != nil:
		return nil, err
	case last.Restoring:
		return []Finding{problem("the restore of the backup from %s is not finished", date(last.Created)).WithEffect("jobs and reminders may not fire").
			WithFix("unless it still runs, repeat it: dapr init -k -n %s --from-backup FILE", s.namespace)}, nil
	case last.Created.IsZero() && !s.Production:
		return nil, nil
	}
	release, err := s.ControlPlane.Release(ctx, s.namespace)
	if release == nil || release.Status != helm.Deployed {
		return nil, err // checkRelease reports it
	}
	if last.Created.IsZero() {
		return []Finding{warn("the control plane has no backup file").WithEffect("its certificate authority would be lost with the cluster").WithFix(save)}, nil
	}
	current, _, err := cluster.Collect(ctx, release, s.Now())
	if err != nil {
		return nil, err
	}
	outdated := last.Outdated(current)
	// A restore takes newer jobs from PostgreSQL.
	restoresJobs := current.HasJobs && release.Values.Text("dapr_scheduler", "postgresql", "secretName") == ""
	if restoresJobs && s.Now().Sub(last.Created) > oldJobs {
		outdated = append(outdated, "jobs")
	}
	if len(outdated) > 0 {
		return []Finding{warn("the backup file from %s is out of date", date(last.Created)).
			WithEffect("a restore would lose the changes to the " + strings.Join(outdated, ", the ")).WithFix(save)}, nil
	}
	return []Finding{okay("the backup file from %s has the current values, Secrets and certificate authority", date(last.Created))}, nil
}
