package installation

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	clientset "k8s.io/client-go/kubernetes"

	"github.com/hyperdapr/dapr/pkg/protocol/podapi"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// CloseScheduler makes a scheduler that is yet to be installed turn sidecars away until OpenScheduler. The Helm release
// with the given name adopts the ConfigMap, and keeps its data.
func CloseScheduler(ctx context.Context, cluster clientset.Interface, namespace, release string) error {
	_, err := cluster.CoreV1().ConfigMaps(namespace).Create(ctx, &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{
			Name: schedulerapi.RecoveryConfigMap, Labels: map[string]string{podapi.ManagedByLabel: "Helm"},
			Annotations: map[string]string{"meta.helm.sh/release-name": release, "meta.helm.sh/release-namespace": namespace},
		},
		Data: map[string]string{schedulerapi.ImportingKey: "true"},
	}, metav1.CreateOptions{})
	if apierrors.IsAlreadyExists(err) {
		return setImporting(ctx, cluster, namespace, `"true"`)
	}
	return err
}

// OpenScheduler lets sidecars reach the scheduler. It does nothing if they can, or if there is no scheduler.
func OpenScheduler(ctx context.Context, cluster clientset.Interface, namespace string) error {
	return setImporting(ctx, cluster, namespace, "null")
}

// setImporting sets the key to a JSON value.
func setImporting(ctx context.Context, cluster clientset.Interface, namespace, value string) error {
	patch := fmt.Appendf(nil, `{"data":{%q:%s}}`, schedulerapi.ImportingKey, value)
	_, err := cluster.CoreV1().ConfigMaps(namespace).Patch(ctx, schedulerapi.RecoveryConfigMap, types.MergePatchType, patch, metav1.PatchOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("change the ConfigMap %s: %w", schedulerapi.RecoveryConfigMap, err)
	}
	return nil
}
