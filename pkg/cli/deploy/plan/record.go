package plan

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
)

// RecordAnnotation on a project's Lease has its Data as JSON, because the data outlives the release. The name has the
// version of this format.
const RecordAnnotation = "deploy.dapr.io/data-v1"

// RecordIn returns the record of a Lease, or nil.
func RecordIn(lease *coordinationv1.Lease) (data *Data, err error) {
	text, exists := lease.Annotations[RecordAnnotation]
	if exists && json.Unmarshal([]byte(text), &data) != nil {
		return nil, fmt.Errorf(`the record of the project's data is damaged: remove it with "kubectl annotate -n %s lease %s %s-"`, lease.Namespace, lease.Name, RecordAnnotation)
	}
	return data, nil
}

// LostVolumes returns the sorted names of the claims that have held data, and are not among the present ones. Kubernetes
// replaces a deleted claim with an empty one of the same name.
func (d Data) LostVolumes(present []corev1.PersistentVolumeClaim) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.Volumes)), func(name string) bool {
		return slices.ContainsFunc(present, func(c corev1.PersistentVolumeClaim) bool { return c.Name == name && string(c.UID) == d.Volumes[name] })
	})
}
