package helm

import (
	"errors"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	kubefake "helm.sh/helm/v4/pkg/kube/fake"
)

func TestHooksCanBeStoredWithoutRunning(t *testing.T) {
	chart, err := Load(fstest.MapFS{
		"Chart.yaml":         {Data: []byte("{apiVersion: v2, name: shop, version: 0.0.0}")},
		"values.schema.json": {Data: []byte("{}")},
		"templates/job.yaml": {Data: []byte("apiVersion: batch/v1\nkind: Job\nmetadata: {name: migrate, annotations: {helm.sh/hook: 'post-install,pre-upgrade'}}\n")},
	}, "1.0.0")
	require.NoError(t, err)
	client := over(t, &kubefake.FailingKubeClient{WatchUntilReadyError: errors.New("the hook has run")})
	r := Request{Name: "shop", Chart: chart, SkipHooks: true}
	_, err = client.Install(t.Context(), r)
	require.NoError(t, err)
	_, err = client.Upgrade(t.Context(), r)
	require.NoError(t, err)
	current, err := client.Status(t.Context(), "shop")
	require.NoError(t, err)
	require.Contains(t, current.Hooks, "name: migrate")

	r.SkipHooks = false
	_, err = client.Upgrade(t.Context(), r)
	require.ErrorContains(t, err, "the hook has run")
}
