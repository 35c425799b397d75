package injector

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/validation"
	apiversion "k8s.io/apimachinery/pkg/version"
	"k8s.io/client-go/rest"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

const (
	configurationName = "dapr-sidecar-injector"
	webhookName       = "sidecar-injector.dapr.io"
	// systemConfiguration is the name of the control plane's Configuration.
	systemConfiguration = "daprsystem"
	clusterTimeout      = 10 * time.Second
	// namespaceTimeout limits a request about a pod's namespace. The API server waits 10 seconds for the webhook.
	namespaceTimeout = 2 * time.Second
)

// cluster reads and writes what the injector needs of Kubernetes. It sends single
// requests: watching all components of a cluster would cost much more memory.
type cluster struct {
	client     *kubeapi.Client
	webhooks   kubeapi.Objects[webhookConfiguration]
	events     kubeapi.Objects[corev1.Event]
	components kubeapi.Objects[component]
	namespace  string // of the control plane
}

// webhookConfiguration has the fields of a MutatingWebhookConfiguration that the injector uses.
type webhookConfiguration struct {
	Metadata metav1.ObjectMeta `json:"metadata"`
	Webhooks []struct {
		Name         string `json:"name"`
		ClientConfig struct {
			CABundle []byte `json:"caBundle"`
		} `json:"clientConfig"`
	} `json:"webhooks"`
}

// component has the fields of a Component that the injector uses.
type component struct {
	Metadata metav1.ObjectMeta `json:"metadata"`
	Scopes   []string          `json:"scopes"`
}

func newCluster(config *rest.Config, namespace string) (*cluster, error) {
	config.UserAgent = "dapr-injector"
	config.Timeout = clusterTimeout
	client, err := kubeapi.New(config)
	if err != nil {
		return nil, err
	}
	return &cluster{
		client:     client,
		events:     kubeapi.Of[corev1.Event](client, "", "v1", "events"),
		webhooks:   kubeapi.Of[webhookConfiguration](client, "admissionregistration.k8s.io", "v1", "mutatingwebhookconfigurations"),
		components: kubeapi.Of[component](client, resource.Group, "v1alpha1", "components"),
		namespace:  namespace,
	}, nil
}

// caBundle returns the trust anchors in the webhook configuration, and the version for
// setCABundle.
func (c *cluster) caBundle(ctx context.Context) (anchors []byte, version string, err error) {
	configuration, err := c.webhooks.Get(ctx, "", configurationName)
	if err != nil {
		return nil, "", err
	}
	for _, w := range configuration.Webhooks {
		if w.Name == webhookName {
			anchors = w.ClientConfig.CABundle
		}
	}
	return anchors, configuration.Metadata.ResourceVersion, nil
}

// setCABundle writes the trust anchors into the webhook configuration, so that the API server accepts
// the injector's certificate. The error is a conflict if the configuration has another version.
func (c *cluster) setCABundle(ctx context.Context, anchors []byte, version string) error {
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"resourceVersion": version},
		"webhooks": []any{map[string]any{"name": webhookName, "clientConfig": map[string]any{"caBundle": anchors}}},
	})
	if err != nil {
		return err
	}
	_, err = c.webhooks.Patch(ctx, "", configurationName, types.StrategicMergePatchType, patch)
	return err
}

// controllers are the kinds of controllers whose pods have events and component containers, by
// API version and kind.
var controllers = map[string]string{
	"apps/v1 ReplicaSet": "replicasets", "apps/v1 StatefulSet": "statefulsets", "apps/v1 DaemonSet": "daemonsets",
	"batch/v1 Job": "jobs",
}

// workload returns the workload that a pod's controller belongs to, such as the Deployment of a
// ReplicaSet. It fails if there is no controller with this UID. Only who can read the namespace
// knows the UID, so strangers cannot use the webhook to learn about a namespace or to write into it.
func (c *cluster) workload(ctx context.Context, namespace string, owner metav1.OwnerReference) (metav1.OwnerReference, error) {
	plural := controllers[owner.APIVersion+" "+owner.Kind]
	if plural == "" || len(validation.IsDNS1123Subdomain(owner.Name)) > 0 || len(validation.IsDNS1123Label(namespace)) > 0 {
		return owner, fmt.Errorf("the controller of the pod must be a ReplicaSet, StatefulSet, DaemonSet or Job, not %s %q", owner.Kind, owner.Name)
	}
	group, version, _ := strings.Cut(owner.APIVersion, "/")
	controller, err := kubeapi.Of[metav1.PartialObjectMetadata](c.client, group, version, plural).Get(ctx, namespace, owner.Name)
	if err != nil {
		return owner, fmt.Errorf("read the controller of the pod: %w", err)
	}
	if controller.UID != owner.UID {
		return owner, fmt.Errorf("%s %s/%s does not have the UID in the pod", owner.Kind, namespace, owner.Name)
	}
	if above := metav1.GetControllerOf(controller); above != nil {
		return *above, nil
	}
	return owner, nil
}

// mtls reports whether sidecars must use mTLS. The control plane's Configuration can
// turn it off.
func (c *cluster) mtls(ctx context.Context) (bool, error) {
	response, err := c.client.Get(ctx, "/apis/"+resource.Group+"/v1alpha1/namespaces/"+c.namespace+"/configurations/"+systemConfiguration)
	if apierrors.IsNotFound(err) {
		return true, nil
	}
	var configuration struct {
		Spec struct {
			MTLS *struct {
				Enabled *bool `json:"enabled"`
			} `json:"mtls"`
		} `json:"spec"`
	}
	if err == nil {
		err = json.Unmarshal(response, &configuration)
	}
	if m := configuration.Spec.MTLS; err == nil && m != nil && m.Enabled != nil {
		return *m.Enabled, nil
	}
	return true, err
}

// allowsJoining reports whether a namespace has opted in to "dapr run --join".
func (c *cluster) allowsJoining(ctx context.Context, namespace string) (bool, error) {
	if len(validation.IsDNS1123Label(namespace)) > 0 {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, namespaceTimeout)
	defer cancel()
	_, err := kubeapi.Of[metav1.PartialObjectMetadata](c.client, "", "v1", "configmaps").Get(ctx, namespace, joinapi.ConfigMap)
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	return err == nil, err
}

// hasLimitRange reports whether a namespace has a LimitRange.
func (c *cluster) hasLimitRange(ctx context.Context, namespace string) (bool, error) {
	if len(validation.IsDNS1123Label(namespace)) > 0 {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, namespaceTimeout)
	defer cancel()
	list, err := kubeapi.Of[metav1.PartialObjectMetadata](c.client, "", "v1", "limitranges").List(ctx, namespace, metav1.ListOptions{Limit: 1})
	if err != nil {
		return false, err
	}
	return len(list.Items) > 0, nil
}

// nativeSidecars reports whether the cluster supports native sidecars, which are init
// containers with a restart policy. Kubernetes 1.29 and later has them.
func (c *cluster) nativeSidecars(ctx context.Context) (bool, error) {
	response, err := c.client.Get(ctx, "/version")
	if err != nil {
		return false, err
	}
	var v apiversion.Info
	if err := json.Unmarshal(response, &v); err != nil {
		return false, err
	}
	major, err := strconv.Atoi(v.Major)
	if err != nil {
		return false, fmt.Errorf("the cluster's major version is %q", v.Major)
	}
	minor, err := strconv.Atoi(strings.TrimRight(v.Minor, "+")) // some providers write "29+"
	if err != nil {
		return false, fmt.Errorf("the cluster's minor version is %q", v.Minor)
	}
	return major > 1 || minor >= 29, nil
}

// containers lists the components in a pod's namespace that run in their own container. Unless the
// caller is the API server for certain, the pod must have a real controller there; see workload.
func (c *cluster) containers(ctx context.Context, pod *corev1.Pod, authenticated bool) ([]inject.Component, error) {
	namespace := pod.Namespace
	if !authenticated {
		owner := metav1.GetControllerOf(pod)
		if owner == nil {
			return nil, fmt.Errorf("annotation %sinject-pluggable-components needs a pod that a controller created, such as that of a Deployment", inject.Prefix)
		}
		if _, err := c.workload(ctx, namespace, *owner); err != nil {
			return nil, err
		}
	}
	list, err := c.components.List(ctx, namespace, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the components of namespace %q for the annotation %sinject-pluggable-components: %w", namespace, inject.Prefix, err)
	}
	var out []inject.Component
	for i := range list.Items {
		item := &list.Items[i]
		if container := item.Metadata.Annotations[inject.Prefix+"component-container"]; container != "" {
			out = append(out, inject.Component{Name: item.Metadata.Name, Scopes: item.Scopes, Container: container})
		}
	}
	return out, nil
}
