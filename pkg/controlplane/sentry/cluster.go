package sentry

import (
	"context"
	"encoding/json"
	"time"

	authv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// cluster reads and writes what sentry needs of Kubernetes. It reads single objects and
// caches nothing.
type cluster struct {
	secrets        kubeapi.Objects[corev1.Secret]
	configMaps     kubeapi.Objects[corev1.ConfigMap]
	pods           kubeapi.Objects[corev1.Pod]
	tokenReviews   kubeapi.Objects[authv1.TokenReview]
	configurations kubeapi.Objects[json.RawMessage]
	// interval is how often sentry reloads its key material and its Configuration.
	interval time.Duration
}

// connect connects to the cluster of this pod, or to that of the kubeconfig file if the
// flag was given or the process does not run in a pod.
func connect(kubeconfig string, given bool) (*cluster, error) {
	named, fallback := "", kubeconfig
	if given {
		named = kubeconfig
	}
	config, err := kubeapi.Config(named, fallback)
	if err != nil {
		return nil, err
	}
	return newCluster(config)
}

func newCluster(config *rest.Config) (*cluster, error) {
	config.UserAgent = "dapr-sentry"
	c, err := kubeapi.New(config)
	if err != nil {
		return nil, err
	}
	return &cluster{
		secrets:        kubeapi.Of[corev1.Secret](c, "", "v1", "secrets"),
		configMaps:     kubeapi.Of[corev1.ConfigMap](c, "", "v1", "configmaps"),
		pods:           kubeapi.Of[corev1.Pod](c, "", "v1", "pods"),
		tokenReviews:   kubeapi.Of[authv1.TokenReview](c, "authentication.k8s.io", "v1", "tokenreviews"),
		configurations: kubeapi.Of[json.RawMessage](c, resource.Group, "v1alpha1", "configurations"),
		interval:       clusterInterval,
	}, nil
}

// trustDomain reads spec.accessControl.trustDomain of an app's Configuration. It ignores
// errors in other fields.
func (c *cluster) trustDomain(ctx context.Context, namespace, name string) (string, error) {
	data, err := c.configurations.Get(ctx, namespace, name)
	if err != nil {
		return "", err
	}
	var configuration struct {
		Spec struct {
			AccessControl struct {
				TrustDomain string `json:"trustDomain"`
			} `json:"accessControl"`
		} `json:"spec"`
	}
	err = json.Unmarshal(*data, &configuration)
	return configuration.Spec.AccessControl.TrustDomain, err
}
