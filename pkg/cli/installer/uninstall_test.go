package installer

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

func (f fixture) removal(t *testing.T, o UninstallOptions) *UninstallPlan {
	t.Helper()
	if o.Namespace == "" {
		o.Namespace = installation.DefaultNamespace
	}
	o.Timeout = time.Minute
	r, err := f.PlanUninstall(t.Context(), o)
	require.NoError(t, err)
	return r
}

func TestUninstall(t *testing.T) {
	f := newFixture(t)
	f.mustInstall(t)
	r := f.removal(t, UninstallOptions{})
	require.Equal(t, "1.2.3", r.Version)
	require.Empty(t, r.CRDs)
	require.Empty(t, r.Absence())
	require.NoError(t, f.Uninstall(t.Context(), r, f.cluster))
	require.Equal(t, []string{
		"delete the lease operator.dapr.io in dapr-system",
		"✓ Removing version 1.2.3 from the namespace dapr-system",
		"i The certificate authority stays in the Secret dapr-trust-bundle of the namespace dapr-system, so that running sidecars trust the next installation. Delete it with --all",
	}, f.cluster.log)
	require.Empty(t, f.helm.Releases)

	require.Equal(t, "There is no control plane in the namespace dapr-system", f.removal(t, UninstallOptions{}).Absence())
}

func TestUninstallAll(t *testing.T) {
	f := newFixture(t)
	f.mustInstall(t)
	r := f.removal(t, UninstallOptions{All: true, Dev: true})
	require.Len(t, r.CRDs, 7)
	require.NoError(t, f.Uninstall(t.Context(), r, f.cluster))
	require.Equal(t, []string{
		"delete 2 objects",
		"i Deleted from the namespace default: Component statestore",
		"delete the lease operator.dapr.io in dapr-system",
		"✓ Removing version 1.2.3 from the namespace dapr-system",
		"delete 7 definitions",
		"✓ Deleting the CustomResourceDefinitions and all resources of their kinds",
		"i Deleted components.dapr.io, configurations.dapr.io, httpendpoints.dapr.io, mcpservers.dapr.io, resiliencies.dapr.io, subscriptions.dapr.io, workflowaccesspolicies.dapr.io",
		"delete the trust bundle in dapr-system",
		"delete own namespace dapr-system",
		"i Deleted the namespace dapr-system",
	}, f.cluster.log)
}

func TestUninstallFromAnotherNamespace(t *testing.T) {
	f := newFixture(t)
	f.mustInstall(t)
	r := f.removal(t, UninstallOptions{Namespace: "other"})
	require.Equal(t, "There is no control plane in the namespace other, but there is one in dapr-system: choose it with --namespace", r.Absence())
	require.NoError(t, f.Uninstall(t.Context(), r, f.cluster))
	require.Empty(t, f.cluster.log)
	require.Len(t, f.helm.Releases, 1)
}

// Helm cannot remove an object of a kind that is not there.
func TestUninstallAfterTheDefinitionsAreGone(t *testing.T) {
	f := newFixture(t)
	f.mustInstall(t)
	f.cluster.crds = []string{"components.dapr.io"}
	require.NoError(t, f.Uninstall(t.Context(), f.removal(t, UninstallOptions{}), f.cluster))
	require.Equal(t, "apply 6 definitions", f.cluster.log[0])
	require.Empty(t, f.helm.Releases)
}

func TestUninstallRefusals(t *testing.T) {
	f := newFixture(t)
	f.mustInstall(t)
	o := UninstallOptions{Namespace: installation.DefaultNamespace, All: true, Timeout: time.Minute}
	f.cluster.missing = []kubernetes.Permission{
		{Verb: "delete", Group: "apiextensions.k8s.io", Resource: "customresourcedefinitions"},
		{Verb: "delete", Resource: "services", Namespace: installation.DefaultNamespace},
	}
	_, err := f.PlanUninstall(t.Context(), o)
	require.ErrorContains(t, err, "\n  customresourcedefinitions.apiextensions.k8s.io: delete\n  services: delete in the namespace dapr-system")

	f.cluster.missing = nil
	f.cluster.fail["ServerVersion"] = errors.New("no response")
	_, err = f.PlanUninstall(t.Context(), o)
	require.EqualError(t, err, "no response")
	require.Empty(t, f.cluster.log)
}

// With a mistyped namespace, --all must not delete the resources of the real control plane.
func TestUninstallAllNeedsTheRightNamespace(t *testing.T) {
	f := newFixture(t)
	f.mustInstall(t)
	_, err := f.PlanUninstall(t.Context(), UninstallOptions{Namespace: "dapr-sytem", All: true, Timeout: time.Minute})
	require.EqualError(t, err, "There is no control plane in the namespace dapr-sytem, but there is one in dapr-system: choose it with --namespace. Nothing was deleted")

	f.helm.Releases = nil
	o := UninstallOptions{Namespace: installation.DefaultNamespace, All: true, Timeout: time.Minute}
	f.cluster.services = []kubernetes.Service{{Name: "dapr-operator", Namespace: installation.DefaultNamespace}}
	_, err = f.PlanUninstall(t.Context(), o)
	require.EqualError(t, err, "The control plane in the namespace dapr-system is not a Helm release: remove it with the tool that installed it. Nothing was deleted")

	f.cluster.services = nil
	f.helm.Fail["Find"] = errors.New("forbidden")
	_, err = f.PlanUninstall(t.Context(), o)
	require.ErrorContains(t, err, "other namespaces cannot be searched. Nothing was deleted: forbidden")

	delete(f.helm.Fail, "Find")
	require.Len(t, f.removal(t, o).CRDs, 7, "definitions that a failed installation has left")
}

func TestObjectsDeletedWithTheirDefinitions(t *testing.T) {
	object := func(name string, labels, annotations map[string]string) unstructured.Unstructured {
		o := unstructured.Unstructured{Object: map[string]any{"apiVersion": "dapr.io/v1alpha1", "kind": "Component", "status": map[string]any{}}}
		o.SetName(name)
		o.SetNamespace("shop")
		o.SetUID("1")
		o.SetResourceVersion("2")
		o.SetLabels(labels)
		o.SetAnnotations(annotations)
		return o
	}
	f := newFixture(t)
	f.mustInstall(t)
	f.cluster.objects = map[string][]unstructured.Unstructured{"components.dapr.io": {
		object("orders", map[string]string{"team": "a"}, nil),
		object("sample", map[string]string{"app.kubernetes.io/managed-by": kubernetes.FieldManager}, nil),
		object("daprsystem", nil, map[string]string{"meta.helm.sh/release-name": "dapr", "meta.helm.sh/release-namespace": installation.DefaultNamespace}),
	}}
	objects := f.removal(t, UninstallOptions{All: true, Dev: true}).Objects()
	require.Len(t, objects, 1)
	require.Len(t, f.removal(t, UninstallOptions{All: true}).Objects(), 2)
	text, err := Backup(objects)
	require.NoError(t, err)
	require.Equal(t, `---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata:
  labels:
    team: a
  name: orders
  namespace: shop
`, string(text))
}
