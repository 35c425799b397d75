package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
)

// IsService reports whether a name identifies a service of the control plane, as
// "dapr status -k" prints it.
func IsService(name string) bool { return slices.Contains(installation.Services, name) }

// ServiceLogs copies the logs of a service of the control plane to out: those of all its
// pods in all namespaces, or of the pod with the given name. Each line starts with the name
// of its pod.
func (c *Client) ServiceLogs(ctx context.Context, service, pod string, out io.Writer, o LogOptions) error {
	var list *corev1.PodList
	err := c.request(ctx, "list pods of all namespaces", func(ctx context.Context) (err error) {
		list, err = c.Clientset.CoreV1().Pods("").List(ctx, metav1.ListOptions{LabelSelector: "app=" + service})
		return err
	})
	if err != nil {
		return err
	}
	pods := slices.DeleteFunc(list.Items, func(p corev1.Pod) bool { return PodEnded(&p) || pod != "" && p.Name != pod })
	switch {
	case len(pods) == 0 && pod != "":
		return fmt.Errorf("the service %s has no pod %q; leave out --pod-name to see all its pods", service, pod)
	case len(pods) == 0:
		return fmt.Errorf("the service %s has no pods; \"dapr doctor -k\" says why", service)
	}
	lines, errs := &prefixer{out: out}, make([]error, len(pods))
	var wg sync.WaitGroup
	for i := range pods {
		p := &pods[i]
		wg.Go(func() {
			errs[i] = c.Logs(ctx, App{Namespace: p.Namespace, Pod: p.Name}, p.Spec.Containers[0].Name, lines.of(p.Name), o)
		})
		if !o.Follow {
			wg.Wait() // one log after the other
		}
	}
	wg.Wait()
	return errors.Join(errs...)
}
