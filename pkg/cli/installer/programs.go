package installer

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// programsTimeout bounds the reading of all logs.
	programsTimeout = 15 * time.Second
	// greetingSize is how much of a log is read, in bytes.
	greetingSize = 4 << 10
)

// greeting matches the first line of a service's log.
var greeting = regexp.MustCompile(`Starting Dapr \S+ -- version \S+ -- commit ([0-9a-f]{7,64})`)

// tag returns the tag of the image that was built with this program.
func (c *ControlPlane) tag() string { return cmp.Or(c.images.build, c.Version) }

// checkPrograms fails if a pod's image has the name of this build from source, but its binaries are from another
// commit: a node uses whichever image it has cached under a name. A pod passes if its log cannot be read or names no
// commit.
func (c *ControlPlane) checkPrograms(ctx context.Context, namespace string) error {
	s := c.images
	if s.build == "" || s.commit == "unknown" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, programsTimeout)
	defer cancel()
	pods := s.cluster.CoreV1().Pods(namespace)
	list, err := pods.List(ctx, metav1.ListOptions{LabelSelector: selector, FieldSelector: "status.phase=Running"})
	if err != nil {
		return nil // the user may not list pods
	}
	for i := range list.Items {
		pod := &list.Items[i]
		for _, container := range pod.Spec.Containers {
			isOwn := strings.HasSuffix(container.Image, ":"+s.build) || strings.HasSuffix(container.Image, ":"+c.Version)
			if !isOwn || pod.DeletionTimestamp != nil {
				continue
			}
			log, _ := pods.GetLogs(pod.Name, &corev1.PodLogOptions{Container: container.Name, LimitBytes: new(int64(greetingSize))}).DoRaw(ctx)
			if said := greeting.FindSubmatch(log); said != nil && string(said[1]) != s.commit {
				return fmt.Errorf("the pod %s runs the programs of commit %.12s, but this dapr is from %.12s: the node %s has another build as %s. "+
					`Run "dapr image push" or "dapr image save" with this dapr, and use the tag that it prints`,
					pod.Name, said[1], s.commit, pod.Spec.NodeName, container.Image)
			}
		}
	}
	return nil
}
