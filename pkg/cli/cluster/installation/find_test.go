package installation_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	k8stesting "k8s.io/client-go/testing"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// injected returns a pod of the namespace shop with the sidecar that the injector of a control plane adds.
func injected(controlPlane string) *corev1.Pod {
	return &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "cart", Labels: map[string]string{inject.LabelInjected: "true"}},
		Spec:       corev1.PodSpec{InitContainers: []corev1.Container{{Name: "daprd", Env: []corev1.EnvVar{{Name: "DAPR_CONTROLPLANE_NAMESPACE", Value: controlPlane}}}}},
	}
}

func TestServing(t *testing.T) {
	const system, fallback = installation.DefaultNamespace, installation.FallbackNamespace
	for name, c := range map[string]struct {
		// readable is nil for a user who may read all namespaces. used is the control plane of the sidecars in shop.
		installed, readable, want []string
		apps, used                string
		forbidden                 bool
	}{
		"none":                               {apps: "shop", used: "removed"},
		"one":                                {installed: []string{"ops"}, want: []string{"ops"}},
		"one, and sidecars of an earlier":    {installed: []string{"ops"}, apps: "shop", used: system, want: []string{"ops"}},
		"two":                                {installed: []string{"ops", "lab"}, apps: "shop", want: []string{"lab", "ops"}},
		"two, of which the apps use one":     {installed: []string{"ops", system}, apps: "shop", used: "ops", want: []string{"ops"}},
		"two, for a command about all apps":  {installed: []string{"a", system}, used: "a", want: []string{system}},
		"rights in the fallback":             {installed: []string{fallback}, readable: []string{fallback}, want: []string{fallback}},
		"rights in the context's namespace":  {installed: []string{"own"}, readable: []string{"own"}, want: []string{"own"}},
		"rights in that which sidecars name": {installed: []string{"ops"}, readable: []string{"shop", "ops"}, apps: "shop", used: "ops", want: []string{"ops"}},
		"rights only with the apps":          {installed: []string{"ops"}, readable: []string{"shop"}, apps: "shop", used: "ops", want: []string{"ops"}},
		"no rights and no sidecars":          {installed: []string{"ops"}, readable: []string{"shop", system}, apps: "shop", forbidden: true},
	} {
		t.Run(name, func(t *testing.T) {
			cluster := fake.NewClientset()
			if c.used != "" {
				require.NoError(t, cluster.Tracker().Add(injected(c.used)))
			}
			for _, namespace := range c.installed {
				for _, service := range []string{"dapr-operator", "dapr-sentry"} {
					require.NoError(t, cluster.Tracker().Add(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: service, Labels: map[string]string{"app": service}}}))
				}
			}
			cluster.PrependReactor("list", "*", func(a k8stesting.Action) (bool, runtime.Object, error) {
				return c.readable != nil && !slices.Contains(c.readable, a.GetNamespace()), nil, apierrors.NewForbidden(a.GetResource().GroupResource(), "", errors.New("no right"))
			})
			found, err := installation.Serving(t.Context(), cluster, c.apps, "own")
			if c.forbidden {
				require.True(t, apierrors.IsForbidden(err), err)
				return
			}
			require.NoError(t, err)
			require.Equal(t, c.want, found)
		})
	}
}
