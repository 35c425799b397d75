package health

import (
	"context"
	"fmt"
	"time"

	"github.com/dapr/kit/cron"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// BackupGrace is how long a backup may take from the time of its schedule until it has succeeded.
const BackupGrace = 2 * time.Hour

// Backups is the state of the CronJob that backs a project up.
type Backups struct {
	// Schedule has the five fields of cron, or a name such as @daily.
	Schedule string `json:"schedule"`
	// Suspended says that the schedule starts no backups.
	Suspended bool `json:"suspended,omitempty"`
	// LastSuccess is zero if no backup has succeeded.
	LastSuccess time.Time `json:"lastSuccess,omitzero"`
	// Due is the first time of the schedule after LastSuccess, or else after the CronJob's creation.
	Due time.Time `json:"due"`
	// Failed says that the last scheduled backup has ended without success, and that none has succeeded since.
	Failed bool `json:"failed,omitempty"`
}

// IsOverdue reports whether a backup should have succeeded by now, and has not.
func (b *Backups) IsOverdue(now time.Time) bool { return now.Sub(b.Due) > BackupGrace }

// Backups returns nil if the project has no CronJob for them.
func (p Project) Backups(ctx context.Context) (*Backups, error) {
	job, err := p.Cluster.Clientset.BatchV1().CronJobs(p.Namespace).Get(ctx, p.Name+"-backup", metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil //nolint:nilnil // a project without backups is not an error
	}
	if err != nil {
		return nil, fmt.Errorf("read the backups of the project %s: %w", p.Name, err)
	}
	b := &Backups{Schedule: job.Spec.Schedule, Suspended: job.Spec.Suspend != nil && *job.Spec.Suspend}
	since := job.CreationTimestamp.Time
	if last := job.Status.LastSuccessfulTime; last != nil {
		b.LastSuccess = last.UTC()
		since = last.Time
	}
	started := job.Status.LastScheduleTime
	b.Failed = started != nil && started.After(b.LastSuccess) && len(job.Status.Active) == 0

	// Without a zone, that of the controller manager applies, which is UTC in nearly all clusters.
	zone := "UTC"
	if job.Spec.TimeZone != nil {
		zone = *job.Spec.TimeZone
	}
	schedule, err := cron.ParseStandard("CRON_TZ=" + zone + " " + b.Schedule)
	if err != nil {
		return nil, fmt.Errorf("read the schedule of the CronJob %s: %w", job.Name, err)
	}
	b.Due = schedule.Next(since).UTC()
	return b, nil
}
