package operator

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// watchdog deletes pods that should have a sidecar but have none, so that their
// controllers replace them. Such pods were created while the injector was unavailable.
type watchdog struct {
	c   *cluster
	o   options
	log *slog.Logger
	// attempts has the last attempt for each controller.
	attempts map[types.UID]*attempt
	// finished says that no further check is wanted, even in a later term of this leader.
	finished bool
}

// attempt is the replacement of a controller's pods. A replacement may miss its sidecar too: for a moment, because the API
// server does not reach an injector as soon as it is ready, or for good, because the webhook excludes the pod.
type attempt struct {
	// began has the precision of a pod's CreationTimestamp.
	began, retryAt time.Time
	delays         backoff.Doubling
}

// The delay before the watchdog deletes a replacement doubles from the first of these values to the second.
const (
	firstRetryDelay = 10 * time.Second
	maxRetryDelay   = time.Hour
)

// mayReplace reports whether it is time to delete a pod of a controller, and records that.
func (w *watchdog) mayReplace(owner types.UID, created, now time.Time) bool {
	a := w.attempts[owner]
	if a == nil {
		a = &attempt{delays: backoff.Doubling{First: firstRetryDelay, Longest: maxRetryDelay}}
		w.attempts[owner] = a
	}
	if now.After(a.retryAt) {
		a.began = now.Truncate(time.Second)
		a.retryAt = now.Add(a.delays.Next())
		return true
	}
	return created.Before(a.began)
}

func newWatchdog(c *cluster, o options, log *slog.Logger) *watchdog {
	return &watchdog{c: c, o: o, log: log, attempts: make(map[types.UID]*attempt), finished: o.watchInterval == 0 && !o.watchOnce}
}

// run checks all pods as often as the flags say. It returns when the context ends, or no further check is wanted.
func (w *watchdog) run(ctx context.Context) {
	for !w.finished {
		checked, err := w.check(ctx)
		if err != nil && ctx.Err() == nil {
			w.log.Warn("checking pods for missing sidecars failed", "error", err)
		}
		w.finished = checked && w.o.watchOnce
		if !backoff.Sleep(ctx, max(w.o.watchInterval, time.Second)) {
			return
		}
	}
}

// check goes through all unlabelled pods once. It does nothing while the injector is
// unavailable: the new pods would miss their sidecar too.
func (w *watchdog) check(ctx context.Context) (checked bool, err error) {
	if ready, err := w.injectorReady(ctx); err != nil || !ready {
		return false, err
	}
	pause := time.Minute / time.Duration(max(w.o.restartsPerMin, 1))
	options := metav1.ListOptions{LabelSelector: "!" + inject.LabelInjected, Limit: 100}
	for {
		pods, err := w.c.pods.List(ctx, w.o.watchNamespace, options)
		if err != nil {
			return false, err
		}
		for i := range pods.Items {
			pod := &pods.Items[i]
			if !inject.Enabled(pod.Annotations) || pod.DeletionTimestamp != nil || hasEnded(pod) {
				continue
			}
			if inject.HasSidecar(pod) {
				if err := w.label(ctx, pod); err != nil {
					return false, err
				}
				continue
			}
			owner := metav1.GetControllerOf(pod)
			if owner == nil {
				continue // no controller would replace it
			}
			if r, err := inject.Pod(pod, inject.Settings{}); err == nil && !r.Inject {
				continue // its replacement would get no sidecar either, as on Windows
			}
			if !w.mayReplace(owner.UID, pod.CreationTimestamp.Time, time.Now()) {
				continue
			}
			w.log.Info(fmt.Sprintf("pod %s/%s has no sidecar: deleting it, so that its controller creates a new one", pod.Namespace, pod.Name))
			if err := w.c.pods.Delete(ctx, pod.Namespace, pod.Name); err != nil && !apierrors.IsNotFound(err) {
				return false, err
			}
			if !backoff.Sleep(ctx, pause) {
				return false, nil
			}
		}
		if options.Continue = pods.Continue; options.Continue == "" {
			return true, nil
		}
	}
}

// hasEnded reports whether all containers of the pod have ended, as those of a Job.
func hasEnded(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
}

func (w *watchdog) label(ctx context.Context, pod *corev1.Pod) error {
	if !w.o.patchLabels {
		return nil
	}
	patch := fmt.Sprintf(`{"metadata":{"labels":{%q:"true"}}}`, inject.LabelInjected)
	_, err := w.c.pods.Patch(ctx, pod.Namespace, pod.Name, types.MergePatchType, []byte(patch))
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}

func (w *watchdog) injectorReady(ctx context.Context) (bool, error) {
	type deployment struct {
		Status struct {
			AvailableReplicas int `json:"availableReplicas"`
		} `json:"status"`
	}
	deployments := kubeapi.Of[deployment](w.c.client, deploymentKind.Group, deploymentKind.Version, deploymentKind.plural)
	d, err := deployments.Get(ctx, w.o.namespace, "dapr-sidecar-injector")
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	return err == nil && d.Status.AvailableReplicas > 0, err
}
