package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

const restartedAt = "kubectl.kubernetes.io/restartedAt"

// RestartApp replaces the pods of an app as "kubectl rollout restart" does, and waits until the new ones are ready.
// The pods must belong to Deployments or StatefulSets. When ctx times out, the error wraps a *NotReadyError.
// It fails at once if a new pod will not get its image, and passes to report, which may be nil, what else keeps a new pod
// from starting.
func (c *Client) RestartApp(ctx context.Context, namespace, id string, now time.Time, report func(Problem)) error {
	owners, err := c.ownersOf(ctx, namespace, id)
	if err != nil {
		return err
	}
	// With nanoseconds, because a second restart in the same second must change the template too.
	stamp := now.UTC().Format(time.RFC3339Nano)
	patch := fmt.Appendf(nil, `{"spec":{"template":{"metadata":{"annotations":{%q:%q}}}}}`, restartedAt, stamp)
	note := Once(report)
	found := func(pod *corev1.Pod, t Problem) error {
		if pod != nil && pod.Annotations[restartedAt] != stamp {
			return nil // the restart may be the cure for an old pod
		}
		if err := t.Err(); err != nil {
			return err
		}
		note(t)
		return nil
	}
	for _, w := range owners {
		err := c.request(ctx, "restart the "+w.Kind+" "+w.Name, func(ctx context.Context) (err error) {
			options := metav1.PatchOptions{FieldManager: FieldManager}
			if w.Kind == "StatefulSet" {
				_, err = c.Clientset.AppsV1().StatefulSets(namespace).Patch(ctx, w.Name, types.StrategicMergePatchType, patch, options)
			} else {
				_, err = c.Clientset.AppsV1().Deployments(namespace).Patch(ctx, w.Name, types.StrategicMergePatchType, patch, options)
			}
			return err
		})
		if err != nil {
			return err
		}
		err = c.waitFor(ctx, namespace, w, func(w Workload) error { return c.startProblems(ctx, namespace, w, found) })
		if errors.Is(err, context.DeadlineExceeded) {
			err = c.whyNotReady(context.WithoutCancel(ctx), namespace, w)
		}
		if err != nil {
			return fmt.Errorf("restart the app %s: %w", id, err)
		}
	}
	return nil
}

func (c *Client) whyNotReady(ctx context.Context, namespace string, w Workload) error {
	ctx, cancel := context.WithTimeout(ctx, diagnosisTimeout)
	defer cancel()
	w, err := c.workload(ctx, namespace, w.Kind, w.Name)
	if err != nil {
		return fmt.Errorf("not ready in time; the cause cannot be read: %w", err)
	}
	problems, _ := c.Problems(ctx, namespace, w) // the error is of use without them
	return &NotReadyError{Workloads: []Workload{w}, Problems: problems}
}

// ownersOf returns the kinds and names of the workloads that have the pods of an app.
func (c *Client) ownersOf(ctx context.Context, namespace, id string) ([]Workload, error) {
	pods, err := c.listPods(ctx, namespace)
	if err != nil {
		return nil, err
	}
	var owners []Workload
	for i := range pods.Items {
		if app, ok := AppOf(&pods.Items[i]); !ok || app.ID != id || app.ended {
			continue
		}
		w, err := c.ownerOf(ctx, &pods.Items[i])
		if err != nil {
			return nil, err
		}
		if !slices.Contains(owners, w) {
			owners = append(owners, w)
		}
	}
	if len(owners) > 0 {
		return owners, nil
	}
	if _, err := c.FindApp(ctx, namespace, id, ""); err != nil { // it names the apps that exist
		return nil, err
	}
	return nil, fmt.Errorf("all pods of the app %s have ended", id)
}

func (c *Client) ownerOf(ctx context.Context, pod *corev1.Pod) (Workload, error) {
	owner := metav1.GetControllerOf(pod)
	if owner != nil && owner.Kind == "ReplicaSet" {
		err := c.request(ctx, "read the replica set "+owner.Name, func(ctx context.Context) error {
			set, err := c.Clientset.AppsV1().ReplicaSets(pod.Namespace).Get(ctx, owner.Name, metav1.GetOptions{})
			if err == nil {
				owner = metav1.GetControllerOf(set)
			}
			return err
		})
		if err != nil {
			return Workload{}, err
		}
	}
	if owner == nil || owner.APIVersion != "apps/v1" || owner.Kind != "Deployment" && owner.Kind != "StatefulSet" {
		return Workload{}, fmt.Errorf("the pod %s belongs to no Deployment or StatefulSet: replace it with kubectl", pod.Name)
	}
	w := Workload{Kind: owner.Kind, Name: owner.Name}
	return w, c.checkRolls(ctx, pod.Namespace, w)
}

// checkRolls returns an error if a new template would not replace the pods of a workload.
func (c *Client) checkRolls(ctx context.Context, namespace string, w Workload) error {
	obstacle := ""
	err := c.request(ctx, "read the "+w.Kind+" "+w.Name, func(ctx context.Context) error {
		if w.Kind == "StatefulSet" {
			set, err := c.Clientset.AppsV1().StatefulSets(namespace).Get(ctx, w.Name, metav1.GetOptions{})
			if err == nil && set.Spec.UpdateStrategy.Type == "OnDelete" {
				obstacle = "has the update strategy OnDelete: delete its pods with kubectl"
			}
			return err
		}
		deployment, err := c.Clientset.AppsV1().Deployments(namespace).Get(ctx, w.Name, metav1.GetOptions{})
		if err == nil && deployment.Spec.Paused {
			obstacle = `is paused: use "kubectl rollout resume" first`
		}
		return err
	})
	if obstacle != "" {
		return fmt.Errorf("the %s %s %s", w.Kind, w.Name, obstacle)
	}
	return err
}
