package schedulerservice

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// rememberDeleted is how long a replica keeps a deleted namespace in mind, in case it takes over from a leader that
// had not deleted the jobs yet.
const rememberDeleted = 5 * time.Minute

// connectCluster returns a client of the Kubernetes API.
func (o *options) connectCluster() (*kubeapi.Client, error) {
	config, err := kubeapi.Config(o.kubeconfig, "")
	if err != nil {
		return nil, err
	}
	return kubeapi.New(config)
}

// watchNamespaces deletes the jobs and notes of deleted namespaces until ctx ends.
//
// It acts only on a deletion that it has seen. A namespace that is merely missing may be that of a sidecar outside
// the cluster, or of jobs that were imported before their apps.
func (r *replica) watchNamespaces(ctx context.Context) error {
	informer := kubeapi.Informer(kubeapi.Of[metav1.PartialObjectMetadata](r.cluster, "", "v1", "namespaces"), "", 0, r.Log,
		func(n *metav1.PartialObjectMetadata) { n.Labels, n.Annotations = nil, nil })
	events := make(chan string)
	_, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{DeleteFunc: func(object any) {
		if name, err := cache.DeletionHandlingObjectToName(object); err == nil {
			select {
			case events <- name.Name:
			case <-ctx.Done():
			}
		}
	}})
	if err != nil {
		return err
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { informer.RunWithContext(ctx) })

	deleted := map[string]time.Time{}
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case name := <-events:
			deleted[name] = time.Now()
		case <-ticker.C:
			// The jobs of a namespace that exists again may be new ones.
			maps.DeleteFunc(deleted, func(name string, at time.Time) bool {
				_, exists, _ := informer.GetStore().GetByKey(name)
				return exists || time.Since(at) > rememberDeleted
			})
		case <-ctx.Done():
			return nil
		}
		for name := range deleted {
			if r.router.current.Load().isLocal() && r.store.DeleteNotes(ctx, schedulerapi.NotesOf(name)) == nil && r.engine.DeleteNamespace(ctx, name) == nil {
				r.Log.Info(fmt.Sprintf("Deleted the jobs and reminders of namespace %q, which was deleted", name))
				delete(deleted, name)
			}
		}
	}
}
