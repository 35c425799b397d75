package installer

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	k8stesting "k8s.io/client-go/testing"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

const (
	fallback = installation.FallbackNamespace
	denial   = "Modification of resources in managed system namespaces is not allowed"
)

// withNamespaces is a fakeCluster whose namespaces the real client creates.
type withNamespaces struct {
	*fakeCluster
	client *kubernetes.Client
}

func (c withNamespaces) EnsureNamespace(ctx context.Context, name string) (bool, error) {
	return c.client.EnsureNamespace(ctx, name)
}

// withAPI gives the fixture an API server with these objects. Like a real one, it stores no dry run, and admits nothing
// into a missing namespace.
func (f fixture) withAPI(objects ...runtime.Object) *fake.Clientset {
	api := fake.NewClientset(objects...)
	api.PrependReactor("create", "*", func(a k8stesting.Action) (bool, runtime.Object, error) {
		if a.GetNamespace() == "" {
			return false, nil, nil
		}
		_, err := api.Tracker().Get(corev1.SchemeGroupVersion.WithResource("namespaces"), "", a.GetNamespace())
		return err != nil || len(a.(k8stesting.CreateActionImpl).CreateOptions.DryRun) > 0, nil, err
	})
	f.images.cluster, f.Cluster = api, withNamespaces{f.cluster, &kubernetes.Client{Clientset: api}}
	return api
}

// forbid refuses a verb on a resource in some namespaces, or on these namespaces themselves.
func forbid(api *fake.Clientset, verb, resource, reason string, namespaces ...string) {
	api.PrependReactor(verb, resource, func(a k8stesting.Action) (bool, runtime.Object, error) {
		namespace := a.GetNamespace()
		if create, ok := a.(k8stesting.CreateActionImpl); ok && resource == "namespaces" {
			namespace = create.Object.(*corev1.Namespace).Name
		}
		return slices.Contains(namespaces, namespace), nil, apierrors.NewForbidden(a.GetResource().GroupResource(), "", errors.New(reason))
	})
}

func namespaceObject(name string) *corev1.Namespace {
	return &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name}}
}

func remainsIn(namespace string) *corev1.Secret {
	return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: installation.TrustBundle, Labels: map[string]string{"app.kubernetes.io/part-of": "dapr"}}}
}

func operatorIn(namespace string) *corev1.Pod {
	return &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "operator", Labels: map[string]string{"app": "dapr-operator"}}}
}

func namespacesIn(t *testing.T, api *fake.Clientset) (names []string) {
	t.Helper()
	list, err := api.CoreV1().Namespaces().List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	for i := range list.Items {
		names = append(names, list.Items[i].Name)
	}
	return names
}

func (f fixture) installAnywhere(t *testing.T, namespace string) (string, error) {
	t.Helper()
	return f.InstallAnywhere(t.Context(), InstallOptions{Namespace: namespace, Wait: true, Dev: true, Timeout: time.Minute}, f.cluster)
}

func TestAnInvalidNamespaceIsNoDenial(t *testing.T) {
	_, err := newFixture(t).installAnywhere(t, "Bad_NS")
	require.ErrorContains(t, err, `"Bad_NS" is not the name of a namespace: a lowercase`)
}

func TestDeniedNamespace(t *testing.T) {
	for name, c := range map[string]struct {
		resource string
		exists   bool
		hidden   bool
	}{
		"writes in a new namespace, as on AKS":            {resource: "secrets"},
		"writes in an existing namespace":                 {resource: "secrets", exists: true},
		"the namespace itself":                            {resource: "namespaces"},
		"the namespace, for a user who may not read them": {resource: "namespaces", hidden: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			api := f.withAPI()
			var before []string
			if c.exists {
				before = []string{installation.DefaultNamespace}
				require.NoError(t, api.Tracker().Add(namespaceObject(installation.DefaultNamespace)))
			}
			if c.hidden {
				forbid(api, "get", "namespaces", "no right", "")
			}
			forbid(api, "create", c.resource, denial, installation.DefaultNamespace)

			_, err := f.installAnywhere(t, installation.DefaultNamespace)
			require.Regexp(t, "^the cluster denies writes in the namespace dapr-system: .*"+denial+"; choose another namespace with --namespace$", err)
			require.Empty(t, f.cluster.log)
			require.Equal(t, before, namespacesIn(t, api))

			namespace, err := f.installAnywhere(t, "")
			require.NoError(t, err)
			require.Equal(t, fallback, namespace)
			require.Regexp(t, "^! Using the namespace dapr-control-plane, because the cluster denies writes in the namespace dapr-system: .*"+denial, f.cluster.log[0])
			require.Contains(t, f.helm.Releases[0].Manifest, "dapr-sentry.dapr-control-plane.svc")
			require.ElementsMatch(t, append(before, fallback), namespacesIn(t, api))

			_, err = f.installAnywhere(t, "")
			require.ErrorContains(t, err, "is already installed in the namespace "+fallback)
		})
	}
}

func TestBothNamespacesAreDenied(t *testing.T) {
	f := newFixture(t)
	api := f.withAPI()
	forbid(api, "create", "secrets", denial, installation.DefaultNamespace, fallback)
	_, err := f.installAnywhere(t, "")
	require.Regexp(t, fallback+": .*"+denial+"; choose another namespace", err)
	require.Empty(t, namespacesIn(t, api))
}

func TestAMissingPermissionChoosesNoOtherNamespace(t *testing.T) {
	for _, hidden := range []bool{false, true} {
		f := newFixture(t)
		api := f.withAPI()
		f.cluster.missing = []kubernetes.Permission{{Verb: "create", Resource: "namespaces"}}
		forbid(api, "create", "namespaces", "no right", installation.DefaultNamespace)
		if hidden {
			forbid(api, "get", "namespaces", "no right", "")
		}
		_, err := f.installAnywhere(t, "")
		require.Regexp(t, `^the namespace dapr-system does not exist: missing permissions .*\n  namespaces: create$`, err)
		require.Empty(t, f.cluster.log)

		require.NoError(t, api.Tracker().Add(namespaceObject(installation.DefaultNamespace)))
		namespace, err := f.installAnywhere(t, "")
		require.NoError(t, err, "an administrator has created it")
		require.Equal(t, installation.DefaultNamespace, namespace)
	}
}

func TestInstallFindsWhatAnUninstallationHasLeft(t *testing.T) {
	f := newFixture(t)
	f.withAPI(remainsIn(fallback))
	namespace, err := f.installAnywhere(t, "")
	require.NoError(t, err)
	require.Equal(t, fallback, namespace)

	f = newFixture(t)
	forbid(f.withAPI(remainsIn(installation.DefaultNamespace)), "create", "secrets", denial, installation.DefaultNamespace)
	_, err = f.installAnywhere(t, "")
	require.NoError(t, err)
	require.Contains(t, strings.Join(f.cluster.log, "\n"), "jobs of an earlier installation stay in the namespace dapr-system, and are not used")
}

func TestUpgradeInADeniedNamespace(t *testing.T) {
	f := newFixture(t)
	f.mustInstall(t)
	forbid(f.withAPI(), "create", "secrets", denial, installation.DefaultNamespace)
	f.Version = "1.3.0"
	_, err := f.PlanUpgrade(t.Context(), UpgradeOptions{Timeout: time.Minute})
	require.ErrorContains(t, err, denial)
	_, err = f.PlanReplacement(t.Context(), options)
	require.ErrorContains(t, err, denial)
}

func TestUpgradeAndUninstallWithRightsInOneNamespace(t *testing.T) {
	f := newFixture(t)
	api := f.withAPI(operatorIn(fallback))
	_, err := f.installAnywhere(t, fallback)
	require.NoError(t, err)
	forbid(api, "list", "*", "no right", "", installation.DefaultNamespace)
	f.helm.Fail["Find"] = errors.New("no right")
	f.Version = "1.3.0"
	upgrade, err := f.PlanUpgrade(t.Context(), UpgradeOptions{Timeout: time.Minute})
	require.NoError(t, err)
	require.Equal(t, fallback, upgrade.Namespace)
	removal, err := f.PlanUninstall(t.Context(), UninstallOptions{Timeout: time.Minute})
	require.NoError(t, err)
	require.Equal(t, []string{fallback, "1.2.3"}, []string{removal.Namespace, removal.Version})
}

func TestUninstallFindsTheNamespace(t *testing.T) {
	const several = "nothing was deleted: there are control planes in the namespaces dapr-system and ops; choose one with --namespace"
	for name, c := range map[string]struct {
		releases  []string
		objects   []runtime.Object
		want, err string
	}{
		"nothing":                      {want: installation.DefaultNamespace},
		"a release without pods":       {releases: []string{"ops"}, want: "ops"},
		"a release, and older remains": {releases: []string{"ops"}, objects: []runtime.Object{remainsIn(installation.DefaultNamespace), operatorIn("ops")}, want: "ops"},
		"remains":                      {objects: []runtime.Object{remainsIn("ops")}, want: "ops"},
		"two releases":                 {releases: []string{"ops", installation.DefaultNamespace}, err: several},
		"a release and other pods":     {releases: []string{installation.DefaultNamespace}, objects: []runtime.Object{operatorIn("ops")}, err: several},
		"two remains":                  {objects: []runtime.Object{remainsIn("ops"), remainsIn(installation.DefaultNamespace)}, err: several},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.withAPI(c.objects...)
			f.Find = func(string) (releases []*helm.Release, _ error) {
				for _, namespace := range c.releases {
					releases = append(releases, &helm.Release{Namespace: namespace})
				}
				return releases, nil
			}
			plan, err := f.PlanUninstall(t.Context(), UninstallOptions{Timeout: time.Minute})
			if c.err != "" {
				require.EqualError(t, err, c.err)
				return
			}
			require.NoError(t, err)
			require.Equal(t, c.want, plan.Namespace)
		})
	}
}
