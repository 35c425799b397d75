package release

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// lastData returns where the project's data is, and the values of the newest revision that has not failed. That revision
// counts for more than the record, because helm may have made it.
func (l *lock) lastData(ctx context.Context, current *helm.Release) (data plan.Data, values projectchart.Values, err error) {
	if l.data != nil {
		data = *l.data
	}
	last, err := l.lastWorking(ctx, current)
	if err != nil || last == nil {
		if current != nil {
			values.Registry = current.Values.Text("registry")
		}
		return data, values, err
	}
	if values, err = projectchart.Read(last.Values); err != nil {
		return data, values, err
	}
	objects, err := l.objectsOf(last)
	if err != nil {
		return data, values, err
	}
	installed, err := plan.DataOfRevision(l.Name, values, objects)
	installed.Volumes = data.Volumes
	installed.Losses = data.Losses
	installed.Origin = data.Origin
	return installed, values, err
}

// lastWorking returns the newest revision that has not failed, or nil.
func (r *Release) lastWorking(ctx context.Context, current *helm.Release) (*helm.Release, error) {
	if current == nil || current.Status == helm.Deployed {
		return current, nil
	}
	history, err := r.helm.History(ctx, r.Name)
	if err != nil {
		return nil, fmt.Errorf("read the revisions of the release: %w", err)
	}
	for _, revision := range slices.Backward(history) {
		if revision.Status == helm.Deployed || revision.Status == helm.Superseded {
			return revision, nil
		}
	}
	return nil, nil //nolint:nilnil // all revisions may have failed
}

// noteData records where the data is.
func (l *lock) noteData(ctx context.Context, data plan.Data) error {
	text, err := json.Marshal(data)
	if err != nil {
		return err
	}
	if recorded, _ := json.Marshal(l.data); bytes.Equal(recorded, text) { // It has the same type.
		return nil
	}
	l.data = &data
	return l.annotate(ctx, map[string]string{plan.RecordAnnotation: string(text)})
}

// volumes returns plan.Data.Volumes for the servers among the objects of a revision.
func (r *Release) volumes(ctx context.Context, objects []*unstructured.Unstructured) (map[string]string, error) {
	claims, err := r.claims(ctx)
	volumes := make(map[string]string)
	for i := range claims {
		claim := &claims[i]
		isInUse := slices.ContainsFunc(objects, func(o *unstructured.Unstructured) bool {
			return o.GetKind() == "StatefulSet" && claim.Name == "data-"+o.GetName()+"-0"
		})
		if isInUse && claim.Spec.VolumeName != "" {
			volumes[claim.Name] = string(claim.UID)
		}
	}
	return volumes, err
}

// noteRemoval keeps what the next deployment has to know of the revision that is removed.
func (l *lock) noteRemoval(ctx context.Context, current *helm.Release, objects []*unstructured.Unstructured) error {
	data, _, err := l.lastData(ctx, current)
	if err == nil && data.Volumes == nil {
		data.Volumes, err = l.volumes(ctx, objects)
	}
	if err != nil {
		return err
	}
	if err := l.noteData(ctx, data); err != nil {
		return err
	}
	return l.noteReady(ctx, 0)
}
