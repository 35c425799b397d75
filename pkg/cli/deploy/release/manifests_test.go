package release

import (
	"testing"

	"github.com/stretchr/testify/assert"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

func TestTheClusterDescribesTheKindsOfManifests(t *testing.T) {
	clientset := fake.NewClientset()
	clientset.Resources = []*metav1.APIResourceList{{GroupVersion: "example.com/v1", APIResources: []metav1.APIResource{
		{Name: "gateways/status", Kind: "Gateway", Namespaced: true}, {Name: "gateways", Kind: "Gateway", Namespaced: true}, {Name: "zones", Kind: "Zone"},
	}}}
	d := &Deployment{Release: &Release{Cluster: &kubernetes.Client{Clientset: clientset}}}
	check := func(apiVersion, kind string) error {
		o := &unstructured.Unstructured{Object: map[string]any{"apiVersion": apiVersion, "kind": kind}}
		o.SetAnnotations(map[string]string{projectchart.ManifestAnnotation: "a.yaml"})
		d.plan = &plan.Plan{Objects: []*unstructured.Unstructured{o}}
		return d.checkManifests()
	}
	assert.NoError(t, check("example.com/v1", "Gateway"))
	assert.Equal(t, "gateways.example.com", d.resourceOf(d.plan.Objects[0]))
	assert.ErrorContains(t, check("example.com/v1", "Zone"), "belongs to the whole cluster")
	assert.ErrorContains(t, check("example.com/v1", "Gatewy"), "the cluster has no such kind")
	assert.ErrorContains(t, check("example.com/v2", "Gateway"), "the cluster has no such kind")
}
