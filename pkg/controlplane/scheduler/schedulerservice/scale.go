package schedulerservice

import (
	"context"
	"fmt"
	"regexp"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// scaleTimeout is how long a replica that ends waits for an API server that does not respond.
	scaleTimeout = 10 * time.Second
	// maxReplicas is far more than an etcd can have.
	maxReplicas = 1000
)

// podOfSet matches the name of a StatefulSet's pod. The group is the name of the set.
var podOfSet = regexp.MustCompile(`^(.+)-\d+$`)

type statefulSet struct {
	Spec struct {
		Replicas int `json:"replicas"`
	} `json:"spec"`
}

// wantedPods implements etcdmember.Config.Wanted with this pod's StatefulSet.
func (r *replica) wantedPods(ctx context.Context) ([]string, error) {
	match := podOfSet.FindStringSubmatch(r.options.id)
	if match == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, scaleTimeout)
	defer cancel()
	for {
		set, err := kubeapi.Of[statefulSet](r.cluster, "apps", "v1", "statefulsets").Get(ctx, r.options.namespace, match[1])
		if err == nil {
			var names []string
			for i := range min(set.Spec.Replicas, maxReplicas) {
				names = append(names, fmt.Sprintf("%s-%d", match[1], i))
			}
			return names, nil
		}
		// An uninstallation deletes the set, the role and the service account in any order.
		if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err) {
			r.Log.Info("The members of etcd stay as they are, because the StatefulSet "+match[1]+" cannot be read", "reason", err)
			return nil, nil
		}
		if !backoff.Sleep(ctx, time.Second) {
			return nil, fmt.Errorf("read the StatefulSet %s: %w", match[1], err)
		}
	}
}
