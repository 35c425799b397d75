package installer

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

var options = InstallOptions{Namespace: installation.DefaultNamespace, Wait: true, Timeout: time.Minute}

func TestInstall(t *testing.T) {
	f := newFixture(t)
	require.NoError(t, f.Install(t.Context(), options, f.cluster))
	require.Equal(t, []string{
		"create namespace dapr-system",
		"apply 7 definitions",
		"✓ Applying 7 CustomResourceDefinitions",
		"✓ Installing version 1.2.3 into the namespace dapr-system",
		"✓ Waiting for dapr-operator",
	}, f.cluster.log)
	require.Contains(t, f.helm.Releases[0].Manifest, "/dapr:1.2.3")
}

func TestInstallKeepsATagThatIsGiven(t *testing.T) {
	f := newFixture(t)
	f.mustInstall(t, "global.tag=mine")
	require.Contains(t, f.helm.Releases[0].Manifest, "/dapr:mine")

	f = newFixture(t)
	o := options
	o.Values = helm.Values{"global": map[string]any{"tag": 20261221}}
	require.ErrorContains(t, f.Install(t.Context(), o, f.cluster), "value global.tag: ", "a number is not replaced silently")
}

func TestInstallIntoAnotherNamespace(t *testing.T) {
	f := newFixture(t)
	f.cluster.namespaces = []string{"other"}
	require.NoError(t, f.Install(t.Context(), InstallOptions{Namespace: "other", Timeout: time.Minute}, f.cluster))
	require.NotContains(t, f.cluster.log, "create namespace other")
	for _, crd := range f.cluster.applied {
		if crd.GetName() == "subscriptions.dapr.io" {
			where, _, _ := unstructured.NestedString(crd.Object, "spec", "conversion", "webhook", "clientConfig", "service", "namespace")
			require.Equal(t, "other", where)
		}
	}
}

func TestInstallForDevelopment(t *testing.T) {
	f := newFixture(t)
	f.cluster.dev = []string{"Configuration appconfig"}
	o := options
	o.Dev = true
	require.NoError(t, f.Install(t.Context(), o, f.cluster))
	require.Contains(t, f.cluster.log, "i Created in the namespace default: Component statestore")
	require.Contains(t, f.cluster.log[len(f.cluster.log)-1], "Redis and Zipkin are not installed")
}

// What is wrong is found before anything is changed.
func TestInstallRefusals(t *testing.T) {
	wrong := helm.Values{}
	wrong.Put(true, "global", "ha", "enable")
	for name, tt := range map[string]struct {
		prepare func(fixture)
		values  helm.Values
		want    string
	}{
		"no cluster":    {prepare: func(f fixture) { f.cluster.fail["ServerVersion"] = errors.New("no response") }, want: "no response"},
		"a wrong value": {values: wrong, want: `value global.ha.enable: there is no such value; did you mean "enabled"?`},
		"an old cluster": {
			prepare: func(f fixture) { f.cluster.server = "v1.20.1" },
			want:    "chart requires kubeVersion: >= 1.25.0-0 which is incompatible with Kubernetes v1.20.1",
		},
		"missing permissions": {
			prepare: func(f fixture) {
				f.cluster.missing = []kubernetes.Permission{
					{Verb: "create", Group: "rbac.authorization.k8s.io", Resource: "clusterroles"},
					{Verb: "patch", Group: "apiextensions.k8s.io", Resource: "customresourcedefinitions"},
					{Verb: "list", Resource: "pods", Namespace: installation.DefaultNamespace},
				}
			},
			want: `missing permissions in the cluster "test"; ask its administrator for these, or choose another context:
  clusterroles.rbac.authorization.k8s.io: create
  customresourcedefinitions.apiextensions.k8s.io: patch
  pods: list in the namespace dapr-system`,
		},
		"a look into the namespace that fails": {
			prepare: func(f fixture) {
				f.helm.Fail["Find"], f.helm.Fail["Status"] = errors.New("forbidden"), errors.New("broken")
			},
			want: "read the release dapr in the namespace dapr-system: broken",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			if tt.prepare != nil {
				tt.prepare(f)
			}
			o := options
			o.Values = tt.values
			require.ErrorContains(t, f.Install(t.Context(), o, f.cluster), tt.want)
			require.Empty(t, f.cluster.log)
			require.Empty(t, f.helm.Calls)
		})
	}
}

func TestInstallOverAnInstallation(t *testing.T) {
	for status, want := range map[helm.Status]string{
		helm.Deployed: `version 1.2.3 is already installed in the namespace dapr-system; run "dapr upgrade -k" to change it, or "dapr uninstall -k -n dapr-system" to remove it first`,
		helm.Failed:   `the installation in the namespace dapr-system has the status "failed"; run "dapr uninstall -k -n dapr-system" first`,
		helm.Pending: `an installation in the namespace dapr-system started at 2026-01-02 03:04:05 and has not finished; ` +
			`if it was interrupted, run "dapr uninstall -k -n dapr-system" first`,
	} {
		f := newFixture(t)
		f.mustInstall(t)
		f.helm.Releases[0].Status = status
		require.EqualError(t, f.Install(t.Context(), options, f.cluster), want)
		other := options
		other.Namespace = "other"
		require.EqualError(t, f.Install(t.Context(), other, f.cluster), want, "one cluster has one control plane")
		require.Empty(t, f.cluster.log)
	}
}

func TestAFailedInstallationUndoesItself(t *testing.T) {
	notReady := &kubernetes.NotReadyError{Workloads: []kubernetes.Workload{{Name: "dapr-operator", Wanted: 1}}}
	for name, tt := range map[string]struct {
		prepare func(fixture)
		want    string
		undone  []string
	}{
		"definitions": {
			prepare: func(f fixture) { f.cluster.fail["ApplyCRDs"] = errors.New("refused") },
			want:    "refused",
			undone: []string{
				"✗ Applying 7 CustomResourceDefinitions", "delete namespace dapr-system", "✓ Removing what was installed",
				`i The CustomResourceDefinitions remain; "dapr uninstall -k --all" deletes them`,
			},
		},
		"namespace": {
			prepare: func(f fixture) { f.cluster.fail["EnsureNamespace"] = errors.New("forbidden") },
			want:    "forbidden",
		},
		"Helm": {
			prepare: func(f fixture) { f.helm.Fail["Install"] = errors.New("refused") },
			want:    "refused",
			undone: []string{
				"✗ Installing version 1.2.3 into the namespace dapr-system",
				"delete the lease operator.dapr.io in dapr-system", "delete the trust bundle in dapr-system", "delete namespace dapr-system", "✓ Removing what was installed",
				`i The CustomResourceDefinitions remain; "dapr uninstall -k --all" deletes them`,
			},
		},
		"Helm, in a namespace that was there": {
			prepare: func(f fixture) {
				f.helm.Fail["Install"] = errors.New("refused")
				f.cluster.namespaces = []string{installation.DefaultNamespace}
			},
			want: "refused",
			undone: []string{
				"✗ Installing version 1.2.3 into the namespace dapr-system", "delete the lease operator.dapr.io in dapr-system", "delete the trust bundle in dapr-system", "✓ Removing what was installed",
				`i The CustomResourceDefinitions remain; "dapr uninstall -k --all" deletes them`,
			},
		},
		"pods": {
			prepare: func(f fixture) { f.cluster.ready = []error{notReady} },
			want:    "not ready in time: dapr-operator (0 of 1 ready)",
			undone: []string{
				"✗ Waiting for dapr-operator", "delete the lease operator.dapr.io in dapr-system", "delete the trust bundle in dapr-system", "delete namespace dapr-system", "✓ Removing what was installed",
				`i The CustomResourceDefinitions remain; "dapr uninstall -k --all" deletes them`,
			},
		},
		"the cleanup itself": {
			prepare: func(f fixture) {
				f.cluster.ready = []error{notReady}
				f.helm.Fail["Uninstall"] = errors.New("no response")
			},
			want:   "not ready in time: dapr-operator (0 of 1 ready)\nNot everything could be removed (no response); run \"dapr uninstall -k -n dapr-system\"",
			undone: []string{"✗ Waiting for dapr-operator", "✗ Removing what was installed"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			tt.prepare(f)
			require.EqualError(t, f.Install(t.Context(), options, f.cluster), tt.want)
			require.Equal(t, tt.undone, f.cluster.log[len(f.cluster.log)-len(tt.undone):])
		})
	}
}

// Two commands can pass the checks at the same time. The slower one must not remove what the
// faster one installs.
func TestInstallDuringAnotherInstallation(t *testing.T) {
	f := newFixture(t)
	f.helm.Fail["Install"] = helm.ErrBusy
	require.ErrorIs(t, f.Install(t.Context(), options, f.cluster), helm.ErrBusy)
	require.Equal(t, []string{"Install"}, f.helm.Calls)
	require.Equal(t, "✗ Installing version 1.2.3 into the namespace dapr-system", f.cluster.log[len(f.cluster.log)-1])
}

func TestInstallWithAnExistingTrustBundle(t *testing.T) {
	f := newFixture(t)
	f.cluster.trust = true
	f.cluster.ready = []error{errors.New("broken")}
	require.EqualError(t, f.Install(t.Context(), options, f.cluster), "broken")
	require.Contains(t, f.cluster.log, "i The existing certificate authority in the namespace dapr-system stays in use, so that running sidecars trust new ones")
	require.NotContains(t, f.cluster.log, "delete the trust bundle in dapr-system")
}

func TestInstallWithoutWaiting(t *testing.T) {
	f := newFixture(t)
	require.NoError(t, f.Install(t.Context(), InstallOptions{Namespace: installation.DefaultNamespace, Timeout: time.Minute}, f.cluster))
	require.Equal(t, `! The injector is not ready yet, and pods that are created before may start without a sidecar. `+
		`Wait for it with "kubectl rollout status deployment/dapr-sidecar-injector -n dapr-system"`, f.cluster.log[len(f.cluster.log)-1])
}

func TestInstallPrintsTheWarningsOfTheChart(t *testing.T) {
	f := newFixture(t)
	o := options
	o.Values = helm.Values{"dapr_dashboard": map[string]any{"enabled": true}}
	require.NoError(t, f.Install(t.Context(), o, f.cluster))
	require.Equal(t, "! dapr_dashboard has no effect: this release has no dashboard", f.cluster.log[1])
}

func TestAnInterruptedInstallationUndoesItself(t *testing.T) {
	f := newFixture(t)
	ctx, cancel := context.WithCancel(t.Context())
	f.cluster.ready = []error{&waitError{cancel}}
	require.ErrorIs(t, f.Install(ctx, options, f.cluster), context.Canceled)
	require.Equal(t, []string{"Install", "Uninstall"}, f.helm.Calls)
	require.Contains(t, f.cluster.log, "delete namespace dapr-system")
	require.Contains(t, f.cluster.log, "✓ Removing what was installed", "the cleanup has a time of its own")
}

// A right that is not asked for would be found missing half-way.
func TestEveryKindOfTheChartHasARight(t *testing.T) {
	f := newFixture(t)
	f.mustInstall(t, "global.ha.enabled=true", "global.priorityClassName=system-cluster-critical", "dapr_rbac.secretReader.enabled=true")
	objects, err := kubernetes.DecodeObjects([]byte(f.helm.Releases[0].Manifest))
	require.NoError(t, err)
	for _, o := range objects {
		require.NotEmpty(t, permissionsFor([]*unstructured.Unstructured{o}, "create"), o.GetKind())
	}
	require.Contains(t, f.cluster.required, kubernetes.Permission{Verb: "create", Group: "apps", Resource: "deployments", Namespace: installation.DefaultNamespace})
	require.Contains(t, f.cluster.required, kubernetes.Permission{Verb: "create", Group: "rbac.authorization.k8s.io", Resource: "roles", Namespace: "default"})
	require.Contains(t, f.cluster.required, kubernetes.Permission{Verb: "create", Group: "rbac.authorization.k8s.io", Resource: "clusterroles"})
}
