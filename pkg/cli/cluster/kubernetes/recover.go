package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// RecoverScheduler makes the one replica of the scheduler that still has data found a new cluster, which the others
// join. It returns the name of its pod. If no replica can do that safely, nothing changes, and the error has the
// reason of each.
func (c *Client) RecoverScheduler(ctx context.Context, namespace string) (survivor string, err error) {
	pods, err := c.schedulerPods(ctx, namespace)
	if err != nil {
		return "", err
	}
	var reasons []error
	for i := range pods {
		err := c.promote(ctx, &pods[i])
		if err == nil {
			return pods[i].Name, nil
		}
		reasons = append(reasons, fmt.Errorf("  %s: %w", pods[i].Name, err))
	}
	return "", printable.KeepLines(fmt.Errorf("nothing was changed, because no replica is the only one with data:\n%w", errors.Join(reasons...)))
}

func (c *Client) promote(ctx context.Context, pod *corev1.Pod) error {
	if pod.Status.Phase != corev1.PodRunning || pod.DeletionTimestamp != nil {
		return fmt.Errorf(`it does not run; if its volume is lost, give it an empty one with "kubectl delete -n %s pvc/jobs-%s pod/%[2]s"`, pod.Namespace, pod.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	conn, stop, err := c.dialScheduler(ctx, pod)
	if err != nil {
		return err
	}
	defer stop()
	switch err := schedulerapi.Promote(ctx, conn); {
	case err == nil:
		return nil
	case capability.Recovery.Missing(err):
		return errors.New(`its release cannot do this; follow "The embedded etcd" in docs/guide/control-plane.md`)
	default:
		return errors.New(status.Convert(err).Message())
	}
}

// SchedulerLoss says that the scheduler in a namespace has lost data, and when. It returns "" if it has not, if the
// operator has dismissed that, or if it cannot be read.
func (c *Client) SchedulerLoss(ctx context.Context, namespace string) string {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	known, err := c.Clientset.CoreV1().ConfigMaps(namespace).Get(ctx, schedulerapi.RecoveryConfigMap, metav1.GetOptions{})
	if err != nil {
		return ""
	}
	at, err := time.Parse(time.RFC3339, known.Data[schedulerapi.LostKey])
	if err != nil {
		return ""
	}
	if known.Data[schedulerapi.LostWritesKey] == known.Data[schedulerapi.LostKey] {
		return "the scheduler's PostgreSQL has lost writes in a restore or a failover: the last jobs and reminders from before " + at.Local().Format(time.DateTime) + " may be missing"
	}
	return "the scheduler's data is new although the installation is not: jobs and reminders from before " + at.Local().Format(time.DateTime) + " may be missing"
}
