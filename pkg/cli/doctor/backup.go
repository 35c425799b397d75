package doctor

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/portforward"
)

const (
	backupService = kubernetes.SchedulerBackup
	// backupGrace is how long a backup may be overdue, as in the alert.
	backupGrace = 45 * time.Minute
	// maxMetrics is how many bytes of a page of metrics are read.
	maxMetrics = 1 << 20
)

// checkBackup checks that the scheduler's backup runs and succeeds.
func checkBackup(ctx context.Context, s *snapshot) ([]Finding, error) {
	pods := s.podsOf(backupService)
	switch {
	case len(s.podsOf(kubernetes.Scheduler)) == 0:
		return []Finding{info("no scheduler runs, so there is nothing to back up")}, nil
	case len(pods) == 0 && usesPostgreSQL(s.podsOf(kubernetes.Scheduler)[0]):
		return []Finding{okay("the scheduler's jobs are in your PostgreSQL, so its backups include them")}, nil
	case len(pods) == 0:
		return []Finding{warn("the scheduler has no scheduled backup").WithEffect("jobs and reminders exist nowhere else").
			WithFix("%s", s.upgradeWith("schedulerBackup.enabled=true"))}, nil
	}
	var ports []corev1.ContainerPort
	if c := containerOf(pods[0], backupService); c != nil {
		ports = c.Ports
	}
	list := fmt.Sprintf("kubectl exec -n %s deployment/%s -- /scheduler backup list", s.namespace, backupService)
	i := slices.IndexFunc(ports, func(p corev1.ContainerPort) bool { return p.Name == "metrics" })
	if i < 0 {
		return []Finding{unchecked("backup", info("the backup has no metrics, so its age is not checked")).WithFix("%s", list)}, nil
	}
	page, err := s.metricsOf(ctx, pods[0], int(ports[i].ContainerPort))
	if err != nil {
		return nil, fmt.Errorf("read the metrics of the pod %s: %w", pods[0].Name, err)
	}
	made, due := timestamp(page, "dapr_scheduler_backup_success_timestamp"), timestamp(page, "dapr_scheduler_backup_due_timestamp")
	readLog := fmt.Sprintf("read the reason in its log: kubectl logs -n %s deployment/%s", s.namespace, backupService)
	switch {
	case made.IsZero():
		return []Finding{warn("no backup of the scheduler has succeeded yet").WithFix("%s", readLog)}, nil
	case s.Now().Sub(due) > backupGrace:
		return []Finding{warn("the scheduler's backups fail; the last one is from %s", made.Format(time.RFC3339)).WithFix("%s", readLog)}, nil
	}
	return []Finding{okay("the scheduler's last backup is from %s", made.Format(time.RFC3339))}, nil
}

// timestamp returns the time in a metric without labels. It is zero if the metric is 0 or missing.
func timestamp(page, metric string) time.Time {
	_, rest, _ := strings.Cut(page, "\n"+metric+" ")
	value, _, _ := strings.Cut(rest, "\n")
	seconds, err := strconv.ParseFloat(value, 64)
	if err != nil || seconds == 0 {
		return time.Time{}
	}
	return time.Unix(int64(seconds), 0).UTC()
}

// forwardedMetrics reads a page of metrics through a port forward, which no NetworkPolicy blocks.
func (c *Cluster) forwardedMetrics(ctx context.Context, pod *corev1.Pod, port int) (string, error) {
	forward, err := portforward.Open(ctx, c.Client.Config(), pod.Namespace, pod.Name)
	if err != nil {
		return "", err
	}
	defer forward.Close()
	page, err := source.Scrape(ctx, forward.To(port), maxMetrics)
	return string(page), err
}
