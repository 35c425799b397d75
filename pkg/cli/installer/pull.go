package installer

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/hyperdapr/dapr/pkg/cli/kubernetes"
)

// firstPullTimeout is how long an installation that does not wait looks for a pull that fails.
const firstPullTimeout = 8 * time.Second

// Kubernetes has one reason for all failed pulls. Only the text of containerd, CRI-O or Docker
// tells those that would fail again. Any other text counts as temporary.
var (
	missingImage = regexp.MustCompile(`code = NotFound|: not found|manifest unknown|name unknown|no match for platform|no matching manifest|no image found in`)
	deniedImage  = regexp.MustCompile(`401 Unauthorized|403 Forbidden|unauthorized:|denied[:,]`)
)

// hopeless reports whether a pod will never get one of the planned images. Old pods have other
// images, and somebody may still create a Secret that the pods name.
func (p imagePlan) hopeless(t kubernetes.Problem) bool {
	if !slices.Contains(p.names, t.Image) || !isPullFailure(t.Reason) {
		return false
	}
	return t.Reason == "ErrImageNeverPull" || t.Reason == "InvalidImageName" ||
		missingImage.MatchString(t.Message) || !p.hasSecrets && deniedImage.MatchString(t.Message)
}

func isPullFailure(reason string) bool {
	return slices.Contains([]string{"ErrImagePull", "ImagePullBackOff", "ErrImageNeverPull", "InvalidImageName"}, reason)
}

// errNoImage is wrapped by the error of a wait that was given up.
var errNoImage = errors.New("the control plane cannot start")

// waitReady waits for the control plane, but not for an image that will never come.
func (c *ControlPlane) waitReady(ctx context.Context, namespace string, images imagePlan, report Reporter) error {
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	watch := progress(report)
	warn := watch.Problem
	watch.Problem = func(t kubernetes.Problem) {
		if images.hopeless(t) {
			giveUp(fmt.Errorf("%w: %s; %s", errNoImage, t, imageAdvice))
		} else {
			warn(t)
		}
	}
	err := c.Cluster.WaitReady(ctx, namespace, selector, watch)
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, errNoImage) {
		return cause
	}
	return err
}

// watchFirstPull waits until the first pod has its image, and warns if one fails to get it. That is
// no error: a script that does not wait may provide the image afterwards.
func (s imageSource) watchFirstPull(ctx context.Context, namespace string, report Reporter) {
	if s.cluster == nil {
		return
	}
	_ = wait.PollUntilContextTimeout(ctx, 500*time.Millisecond, firstPullTimeout, true, func(ctx context.Context) (bool, error) { // a slow pull is normal
		pods, err := s.cluster.CoreV1().Pods(namespace).List(ctx, metav1.ListOptions{LabelSelector: selector})
		if err != nil {
			return false, err
		}
		for i := range pods.Items {
			for _, status := range pods.Items[i].Status.ContainerStatuses {
				if waiting := status.State.Waiting; waiting != nil && isPullFailure(waiting.Reason) {
					t := kubernetes.Problem{Pod: pods.Items[i].Name, Image: status.Image, Reason: waiting.Reason, Message: waiting.Message}
					report.Warning("%s; %s", t, imageAdvice)
					return true, nil
				}
				if status.ImageID != "" {
					return true, nil
				}
			}
		}
		return false, nil
	})
}
