package transferpod

import (
	"context"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

// followClaims puts the pod on the node where the running app has mounted one of its claims. Most volumes attach to one
// node only, and the processes that use a SQLite database must share memory.
func (s *Site) followClaims(ctx context.Context, pod *corev1.Pod) error {
	claims := claimsOf(pod)
	if len(claims) == 0 {
		return nil
	}
	pods, err := s.cluster.Clientset.CoreV1().Pods(s.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list the pods: %w", err)
	}
	for i := range pods.Items {
		other := &pods.Items[i]
		app, isApp := kubernetes.AppOf(other)
		runsApp := isApp && app.ID == s.AppID && other.Spec.NodeName != "" && !kubernetes.PodEnded(other)
		if runsApp && slices.ContainsFunc(claimsOf(other), func(claim string) bool { return slices.Contains(claims, claim) }) {
			pod.Spec.NodeName = other.Spec.NodeName
			break
		}
	}
	return nil
}

func claimsOf(pod *corev1.Pod) (names []string) {
	for _, v := range pod.Spec.Volumes {
		if v.PersistentVolumeClaim != nil {
			names = append(names, v.PersistentVolumeClaim.ClaimName)
		}
	}
	return names
}
