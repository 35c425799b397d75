package kubernetes

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/hyperdapr/dapr/pkg/protocol/podapi"
)

// EnsureNamespace creates a namespace if it does not exist, and reports whether it did.
// If the namespace is being deleted, it waits for that first.
func (c *Client) EnsureNamespace(ctx context.Context, name string) (created bool, err error) {
	namespaces := c.Clientset.CoreV1().Namespaces()
	err = wait.PollUntilContextCancel(ctx, pollInterval, true, func(ctx context.Context) (bool, error) {
		found, err := namespaces.Get(ctx, name, metav1.GetOptions{})
		if err == nil {
			return found.DeletionTimestamp == nil, nil
		}
		hidden := apierrors.IsForbidden(err)
		if !apierrors.IsNotFound(err) && !hidden {
			return false, err
		}
		_, err = namespaces.Create(ctx, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{
			Name: name, Labels: map[string]string{podapi.ManagedByLabel: FieldManager},
		}}, metav1.CreateOptions{FieldManager: FieldManager})
		if hidden && apierrors.IsForbidden(err) && c.hiddenNamespaceExists(ctx, name) {
			return true, nil
		}
		created = err == nil
		return created, ignoreExists(err)
	})
	if err != nil {
		return false, fmt.Errorf("create the namespace %s: %w", name, err)
	}
	return created, nil
}

// hiddenNamespaceExists reports whether a namespace that the user may not read may exist. Only a write, here a dry run,
// fails because its namespace is missing.
func (c *Client) hiddenNamespaceExists(ctx context.Context, name string) bool {
	probe := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: trustBundle}}
	_, err := c.Clientset.CoreV1().ConfigMaps(name).Create(ctx, probe, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
	return !apierrors.IsNotFound(err)
}

// DeleteOwnNamespace deletes a namespace that EnsureNamespace created, unless it
// contains pods. It reports whether it did.
func (c *Client) DeleteOwnNamespace(ctx context.Context, name string) (bool, error) {
	found, err := c.Clientset.CoreV1().Namespaces().Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) || err == nil && found.Labels[podapi.ManagedByLabel] != FieldManager {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("read the namespace %s: %w", name, err)
	}
	pods, err := c.Clientset.CoreV1().Pods(name).List(ctx, metav1.ListOptions{})
	if err != nil {
		return false, fmt.Errorf("list pods: %w", err)
	}
	for i := range pods.Items {
		if pods.Items[i].DeletionTimestamp == nil {
			return false, nil
		}
	}
	return true, c.DeleteNamespace(ctx, name)
}

// ignoreExists makes the next poll read the object that somebody else has just created.
func ignoreExists(err error) error {
	if apierrors.IsAlreadyExists(err) {
		return nil
	}
	return err
}

// DeleteNamespace deletes a namespace with everything in it, and waits until it is
// gone. A missing namespace is not an error.
func (c *Client) DeleteNamespace(ctx context.Context, name string) error {
	namespaces := c.Clientset.CoreV1().Namespaces()
	err := namespaces.Delete(ctx, name, metav1.DeleteOptions{})
	if err == nil {
		err = waitGone(ctx, func(ctx context.Context) error {
			_, err := namespaces.Get(ctx, name, metav1.GetOptions{})
			return err
		})
	}
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete the namespace %s: %w", name, err)
	}
	return nil
}
