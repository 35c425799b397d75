package release

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/hyperdapr/dapr/pkg/cli/helm"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/kubernetes"
)

// withSecret returns a deployment of the app orders into a cluster that has one of the project's Secrets.
func withSecret(name, version string) *Deployment {
	r := &Release{Name: "shop", Namespace: "shop", Timeout: time.Minute}
	r.Cluster = &kubernetes.Client{Clientset: fake.NewClientset(&corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, ResourceVersion: version, Labels: r.ownLabels()},
		Data:       map[string][]byte{"KEY": []byte("old")},
	})}
	return &Deployment{Release: r, Values: helm.Values{}, given: projectchart.Values{Apps: map[string]projectchart.App{"orders": {}}}}
}

func TestChangedSecretsRestartTheApps(t *testing.T) {
	for _, name := range []string{"shop-env-orders", "shop-files"} {
		before, after := withSecret(name, "7"), withSecret(name, "8")
		require.NoError(t, before.noteEnvRevisions(t.Context()))
		require.NoError(t, after.noteEnvRevisions(t.Context()))
		require.NotEqual(t, before.Values, after.Values, name)
	}
}

func TestAnUploadCanBeUndone(t *testing.T) {
	d := withSecret("shop-env-orders", "7")
	d.Project = &mapping.Project{SecretEnv: map[string]map[string]string{"orders": {"KEY": "new", "MORE": "new"}}}
	stored := func() map[string][]byte {
		data, err := d.secretData(t.Context(), "shop-env-orders")
		require.NoError(t, err)
		return data
	}
	require.NoError(t, d.upload(t.Context()))
	require.Len(t, stored(), 2)
	require.NoError(t, d.undoUpload(t.Context()))
	require.Equal(t, map[string][]byte{"KEY": []byte("old")}, stored())
}

func TestAFailedPreparationUndoesTheUpload(t *testing.T) {
	d := withSecret("shop-env-orders", "7")
	d.Project = &mapping.Project{SecretEnv: map[string]map[string]string{"orders": {"KEY": "new"}}}
	d.UploadSecrets = true
	d.UI = noSpinner{}
	d.Values.Put("no map", "apps")
	var err error
	d.chart, err = projectchart.Load()
	require.NoError(t, err)

	_, err = d.prepare(t.Context(), nil, nil)
	require.ErrorContains(t, err, "apps")
	require.Len(t, d.replacedSecrets, 1, "the upload has happened")
	data, err := d.secretData(t.Context(), "shop-env-orders")
	require.NoError(t, err)
	require.Equal(t, "old", string(data["KEY"]))
}

type noSpinner struct{ UI }

func (noSpinner) Spin(string) func(error) { return func(error) {} }
