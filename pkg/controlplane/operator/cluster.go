package operator

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// resync is how often every Service is compared with its workload, even if no event
// arrived.
const resync = 10 * time.Minute

// configurationWait is how long the operator waits for its Configuration at the start.
const configurationWait = 30 * time.Second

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

// configuration reads a Configuration. It waits until the Configuration exists, because
// Helm creates it after the operator.
func (c *cluster) configuration(ctx context.Context, namespace, name string) (*resource.Configuration, error) {
	var (
		data *json.RawMessage
		err  error
	)
	all := kubeapi.Of[json.RawMessage](c.client, resource.Group, versions[configurations], configurations)
	_ = wait.PollUntilContextTimeout(ctx, 200*time.Millisecond, configurationWait, true, func(ctx context.Context) (bool, error) {
		last := err
		if data, err = all.Get(ctx, namespace, name); err != nil && last != nil && ctx.Err() != nil {
			err = last // the end of the wait has interrupted this request
		}
		return !apierrors.IsNotFound(err), nil
	}) // err says more than the time-out
	if err != nil {
		return nil, fmt.Errorf("read Configuration %s/%s: %w", namespace, name, err)
	}
	return resource.ParseConfiguration(namespace+"/"+name, *data)
}
