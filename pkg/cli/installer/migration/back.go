package migration

import (
	"context"
	"fmt"
	"io"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

// Losses describes what a cluster that has moved would lose under Dapr: fields of resources, and what the export for
// Dapr leaves out of the scheduler in the namespace, which it finds for "". After an error, it returns what it has
// found until then.
func Losses(ctx context.Context, cluster *kubernetes.Client, namespace string) ([]string, error) {
	losses, err := (&Migration{cluster: cluster}).Losses(ctx)
	if err != nil {
		return losses, err
	}
	if err := exportForDapr(ctx, cluster, namespace, func(text string) { losses = append(losses, text) }); err != nil {
		return losses, fmt.Errorf("delayed events and jobs were not checked: %w", err)
	}
	return losses, nil
}

// exportForDapr discards the export, and passes on its warnings.
func exportForDapr(ctx context.Context, cluster *kubernetes.Client, namespace string, warn func(string)) (err error) {
	if namespace == "" {
		if namespace, err = cluster.FindControlPlane(ctx, "", "--namespace"); err != nil {
			return err
		}
	}
	conn, stop, err := cluster.Scheduler(ctx, namespace)
	if err != nil {
		return err
	}
	defer stop()
	_, err = schedules.New(conn).WithWarnings(warn).ExportForDapr(ctx, io.Discard)
	return err
}

// Losses describes what Undo would lose. Only resources can be affected, because no sidecar has reached the new scheduler.
func (m *Migration) Losses(ctx context.Context) (losses []string, _ error) {
	// Unlike readResources, this fails for a user who may not list a kind.
	for _, kind := range []schema.GroupVersionResource{
		{Group: "dapr.io", Version: "v2alpha1", Resource: "subscriptions"}, {Group: "dapr.io", Version: "v1alpha1", Resource: "configurations"},
		{Group: "dapr.io", Version: "v1alpha1", Resource: "components"}, {Group: "dapr.io", Version: "v1alpha1", Resource: "mcpservers"},
	} {
		list, err := m.cluster.Dynamic.Resource(kind).Namespace(m.record.Scope).List(ctx, metav1.ListOptions{})
		if apierrors.IsNotFound(err) { // an older Dapr does not define this kind
			continue
		}
		if err != nil {
			return losses, fmt.Errorf("the %s were not checked: %w", kind.Resource, err)
		}
		for i := range list.Items {
			losses = append(losses, lackingInDapr(&list.Items[i])...)
		}
	}
	return losses, nil
}

func lackingInDapr(o *unstructured.Unstructured) (losses []string) {
	for _, loss := range catalog.LackingInDapr(o.Object) {
		losses = append(losses, fmt.Sprintf("%s %s/%s: %s", o.GetKind(), o.GetNamespace(), o.GetName(), loss))
	}
	return losses
}

// warnOfLosses neither closes the way back nor holds it up for long, since new pods are refused meanwhile.
func (m *Migration) warnOfLosses(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	losses, err := m.Losses(ctx)
	for _, loss := range losses {
		m.report.Warning("%s", loss)
	}
	if err != nil {
		m.report.Warning("%v", err)
	}
}
