package installer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

// firstPullTimeout is how long an installation without Wait watches for a failed image pull.
const firstPullTimeout = 8 * time.Second

// isPermanent reports whether a failed pull is of a planned image and can never succeed. Other failures do not count:
// old pods have other images, and somebody may still create an image pull secret that the pods name.
func (p imagePlan) isPermanent(t kubernetes.Problem) bool {
	if !slices.Contains(p.names, t.Image) {
		return false
	}
	return t.ImageMissing() || !p.hasSecrets && t.PullDenied()
}

// errNoImage is wrapped by the error of a wait that was aborted because an image cannot be pulled.
var errNoImage = errors.New("the control plane cannot start")

// waitReady waits for the control plane, but fails early if an image can never be pulled. It polls all pods meanwhile,
// because those of the first workload pull nothing before sentry has written the volume with the trust bundle.
func (c *ControlPlane) waitReady(ctx context.Context, namespace string, images imagePlan, report Reporter) error {
	ctx, giveUp := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer giveUp(nil)
	watching.Go(func() {
		c.images.pollPulls(ctx, namespace, func(failures []kubernetes.Problem, _ bool) bool {
			i := slices.IndexFunc(failures, images.isPermanent)
			if i >= 0 {
				giveUp(fmt.Errorf("%w: %s; %s", errNoImage, failures[i], imageAdvice))
			}
			return i >= 0
		})
	})
	err := c.Cluster.WaitReady(ctx, namespace, selector, progress(report))
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, errNoImage) {
		return cause
	}
	if err != nil {
		return err
	}
	return c.checkPrograms(ctx, namespace)
}

// watchFirstPull waits until the first pod has pulled its image, and warns if a pull fails. That is not an error,
// because a script that does not wait may provide the image afterwards.
func (s imageSource) watchFirstPull(ctx context.Context, namespace string, report Reporter) {
	ctx, cancel := context.WithTimeout(ctx, firstPullTimeout) // a slow pull is normal
	defer cancel()
	s.pollPulls(ctx, namespace, func(failures []kubernetes.Problem, pulled bool) bool {
		if len(failures) > 0 {
			report.Warning("%s; %s", failures[0], imageAdvice)
		}
		return len(failures) > 0 || pulled
	})
}

// pollPulls passes the control plane's failed pulls to done, until that returns true, ctx ends, or the user may not list
// pods. pulled says that a container has its image.
func (s imageSource) pollPulls(ctx context.Context, namespace string, done func(failures []kubernetes.Problem, pulled bool) bool) {
	if s.cluster == nil {
		return
	}
	_ = wait.PollUntilContextCancel(ctx, time.Second, true, func(ctx context.Context) (bool, error) { // it fails only when ctx ends
		pods, err := s.cluster.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: selector})
		if err != nil {
			return apierrors.IsForbidden(err), nil
		}
		var failures []kubernetes.Problem
		pulled := false
		for i := range pods.Items {
			for _, status := range pods.Items[i].Status.ContainerStatuses {
				if waiting := status.State.Waiting; waiting != nil {
					t := kubernetes.Problem{Pod: pods.Items[i].Name, Image: status.Image, Reason: waiting.Reason, Message: waiting.Message}
					if t.PullFailed() {
						failures = append(failures, t)
					}
				}
				pulled = pulled || status.ImageID != ""
			}
		}
		return done(failures, pulled), nil
	})
}
