package installation

import (
	"context"
	"errors"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clientset "k8s.io/client-go/kubernetes"
)

const (
	// MigrationRecord is the name of the ConfigMap that exists during a migration, in the control plane's namespace.
	MigrationRecord = "dapr-migration"
	// operator is the Deployment that every control plane has.
	operator = "dapr-operator"
	// ownLabel is on the pods of all our releases. Dapr has it as an annotation.
	ownLabel = "dapr.io/control-plane"
)

// ErrUnfinishedMigration means that a migration has begun, whose guard would outlive the control plane.
var ErrUnfinishedMigration = errors.New("the migration from Dapr is not finished")

// Foreign is a control plane that is not ours.
type Foreign struct {
	Namespace string
	// Operator is Dapr's Deployment, or nil during a migration.
	Operator *appsv1.Deployment
}

// FindForeign returns such control planes in a namespace, or in all if it is "".
func FindForeign(ctx context.Context, cluster clientset.Interface, namespace string) ([]Foreign, error) {
	named := func(name string) metav1.ListOptions {
		return metav1.ListOptions{FieldSelector: "metadata.name=" + name}
	}
	records, err := cluster.CoreV1().ConfigMaps(namespace).List(ctx, named(MigrationRecord))
	if err != nil {
		return nil, fmt.Errorf("look for an unfinished migration: %w", err)
	}
	var found []Foreign
	for i := range records.Items {
		if record := &records.Items[i]; record.Name == MigrationRecord && record.Labels[ownLabel] != "" {
			found = append(found, Foreign{Namespace: record.Namespace})
		}
	}
	operators, err := cluster.AppsV1().Deployments(namespace).List(ctx, named(operator))
	if err != nil {
		return nil, fmt.Errorf("look for Dapr's control plane: %w", err)
	}
	for i := range operators.Items {
		d := &operators.Items[i]
		migrating := slices.ContainsFunc(found, func(c Foreign) bool { return c.Namespace == d.Namespace })
		if d.Name == operator && d.Spec.Template.Labels[ownLabel] == "" && !migrating {
			found = append(found, Foreign{d.Namespace, d})
		}
	}
	return found, nil
}

// MigrationRecordLabels returns the labels that tell the Record from a user's ConfigMap of that name.
func MigrationRecordLabels() map[string]string { return map[string]string{ownLabel: "migration"} }

// RefuseForeign returns an error that names "dapr migrate" if a namespace has such a control plane. With everywhere, it also
// looks into the other namespaces, if the user may.
func RefuseForeign(ctx context.Context, cluster clientset.Interface, namespace string, everywhere bool) error {
	found, err := FindForeign(ctx, cluster, namespace)
	if everywhere && len(found) == 0 {
		found, err = FindForeign(ctx, cluster, metav1.NamespaceAll)
	}
	switch {
	case apierrors.IsForbidden(err):
		return nil
	case err != nil || len(found) == 0:
		return err
	case found[0].Operator == nil:
		return fmt.Errorf("nothing was changed: %w; continue it with \"dapr migrate -k -n %s\"", ErrUnfinishedMigration, found[0].Namespace)
	default:
		return fmt.Errorf("nothing was changed: the control plane in the namespace %s is Dapr's own, and replacing it would leave its jobs, reminders and timers behind; "+
			"move it with \"dapr migrate -k -n %[1]s\", which first prints a plan", found[0].Namespace)
	}
}
