package operator

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// resync is how often every Service is compared with its workload, even if no event
// arrived.
const resync = 10 * time.Minute

// cluster reads and writes what the operator needs of Kubernetes.
type cluster struct {
	client    *kubeapi.Client
	namespace string // of apps; empty: all namespaces

	pods        kubeapi.Objects[corev1.Pod]
	secrets     kubeapi.Objects[corev1.Secret]
	services    kubeapi.Objects[corev1.Service]
	leases      kubeapi.Objects[coordinationv1.Lease]
	definitions kubeapi.Objects[metav1.PartialObjectMetadata]
}

func connect(config *rest.Config, namespace string) (*cluster, error) {
	config.UserAgent = "dapr-operator"
	c, err := kubeapi.New(config)
	if err != nil {
		return nil, err
	}
	return &cluster{
		client: c, namespace: namespace,
		pods:        kubeapi.Of[corev1.Pod](c, "", "v1", "pods"),
		secrets:     kubeapi.Of[corev1.Secret](c, "", "v1", "secrets"),
		services:    kubeapi.Of[corev1.Service](c, "", "v1", "services"),
		leases:      kubeapi.Of[coordinationv1.Lease](c, "coordination.k8s.io", "v1", "leases"),
		definitions: kubeapi.Of[metav1.PartialObjectMetadata](c, "apiextensions.k8s.io", "v1", "customresourcedefinitions"),
	}, nil
}

// resources returns a client for one kind of the API group dapr.io.
func (c *cluster) resources(plural string) kubeapi.Objects[unstructured.Unstructured] {
	return kubeapi.Of[unstructured.Unstructured](c.client, resource.Group, versions[plural], plural)
}

// configuration reads a Configuration at the start; see kubeapi.Await.
func (c *cluster) configuration(ctx context.Context, p *service.Process, namespace, name string) (*resource.Configuration, error) {
	all := kubeapi.Of[json.RawMessage](c.client, resource.Group, versions[configurations], configurations)
	full := namespace + "/" + name
	data, err := kubeapi.Await(ctx, p, "Configuration "+full, func(ctx context.Context) (*json.RawMessage, error) {
		return all.Get(ctx, namespace, name)
	})
	if err != nil {
		return nil, fmt.Errorf("read Configuration %s: %w", full, err)
	}
	return resource.ParseConfiguration(full, *data)
}
