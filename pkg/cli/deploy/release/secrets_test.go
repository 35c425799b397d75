package release

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// withSecret returns a deployment into a cluster that has one of the project's Secrets, and a function that reads it.
func withSecret(t *testing.T, name string) (d *Deployment, stored func() map[string][]byte) {
	t.Helper()
	r := &Release{Name: "shop", Namespace: "shop", Timeout: time.Minute}
	r.Cluster = &kubernetes.Client{Clientset: fake.NewClientset(&corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name, Labels: r.ownLabels()},
		Data:       map[string][]byte{"KEY": []byte("old")},
	})}
	d = &Deployment{Release: r, Project: &mapping.Project{}, Facts: plan.Facts{Cluster: &plan.Cluster{}}, plan: &plan.Plan{}}
	require.NoError(t, d.readSecrets(t.Context()))
	return d, func() map[string][]byte {
		secret, err := d.secret(t.Context(), "shop", name)
		require.NoError(t, err)
		return secret.Data
	}
}

func TestAnUploadCanBeUndone(t *testing.T) {
	d, stored := withSecret(t, "shop-files")
	d.plan.Uploads = map[string]map[string][]byte{"shop-files": {"KEY": []byte("new"), "MORE": []byte("new")}}
	require.NoError(t, d.upload(t.Context()))
	require.Len(t, stored(), 2)
	require.NoError(t, d.undoUpload(t.Context()))
	require.Equal(t, map[string][]byte{"KEY": []byte("old")}, stored())
}

func TestANewPasswordKeepsTheOthers(t *testing.T) {
	d, stored := withSecret(t, "shop-passwords")
	d.plan.NewPasswords = []string{"token"}
	require.NoError(t, d.addPasswords(t.Context()))
	require.Equal(t, "old", string(stored()["KEY"]))
	require.NotEmpty(t, stored()["token"])
}

func TestThePlanGetsTheKeysOfAnEnvSecret(t *testing.T) {
	d, _ := withSecret(t, "production")
	d.Project.Values.Apps = map[string]projectchart.App{"orders": {}}
	d.Facts.Overrides.Given.Defaults.EnvSecret = new("production")
	require.NoError(t, d.readSecrets(t.Context()))
	require.Contains(t, d.Facts.Cluster.Secrets["production"].Data, "KEY")
}
