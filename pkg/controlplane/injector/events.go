package injector

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Reasons of the events.
const (
	eventInjected   = "SidecarInjected"
	eventNoSidecar  = "SidecarNotInjected"
	eventAnnotation = "SidecarAnnotationIgnored"
)

const (
	// eventQueue is how many events may wait. More are dropped.
	eventQueue = 256
	// eventRepeat is how long the same event is not repeated. A Deployment with many pods gets one.
	eventRepeat = time.Hour
	// maxEvents limits the events that are remembered for eventRepeat.
	maxEvents = 10000
)

// notice is an event about the controller of a pod.
type notice struct {
	namespace              string
	owner                  metav1.OwnerReference
	severity, reason, text string
}

// recorder creates Kubernetes events about the workloads whose pods the webhook decides about:
// "kubectl describe deployment" shows them.
type recorder struct {
	cluster *cluster
	log     *slog.Logger
	queue   chan notice
	sent    map[notice]time.Time
}

func newRecorder(c *cluster, log *slog.Logger) *recorder {
	return &recorder{cluster: c, log: log, queue: make(chan notice, eventQueue), sent: make(map[notice]time.Time)}
}

// record does not block. Pods without a controller get no event: whoever creates them sees the response
// of the webhook.
func (r *recorder) record(pod *corev1.Pod, severity, reason, text string) {
	owner := metav1.GetControllerOf(pod)
	if owner == nil {
		return
	}
	n := notice{pod.Namespace, metav1.OwnerReference{APIVersion: owner.APIVersion, Kind: owner.Kind, Name: owner.Name, UID: owner.UID}, severity, reason, text}
	select {
	case r.queue <- n:
	default: // the webhook must respond in time
	}
}

// run creates the events until the context ends.
func (r *recorder) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case n := <-r.queue:
			if time.Since(r.sent[n]) < eventRepeat {
				continue
			}
			if len(r.sent) >= maxEvents {
				clear(r.sent)
			}
			r.sent[n] = time.Now()
			if err := r.create(ctx, n); err != nil && ctx.Err() == nil {
				r.log.Debug("creating an event failed", "reason", n.reason, "namespace", n.namespace, "owner", n.owner.Name, "error", err)
			}
		}
	}
}

func (r *recorder) create(ctx context.Context, n notice) error {
	workload, err := r.cluster.workload(ctx, n.namespace, n.owner)
	if err != nil {
		return err
	}
	now := metav1.Now()
	_, err = r.cluster.events.Create(ctx, n.namespace, &corev1.Event{
		ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprintf("%.200s.%x", workload.Name, now.UnixNano()), Namespace: n.namespace},
		InvolvedObject: corev1.ObjectReference{
			APIVersion: workload.APIVersion, Kind: workload.Kind, Namespace: n.namespace, Name: workload.Name, UID: workload.UID,
		},
		Type: n.severity, Reason: n.reason, Message: fmt.Sprintf("%.1000s", n.text),
		Source: corev1.EventSource{Component: "dapr-sidecar-injector"}, FirstTimestamp: now, LastTimestamp: now, Count: 1,
	})
	return err
}
