package doctor

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/hyperdapr/dapr/pkg/cli/backup/clusterbackup"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
)

// savedAt leaves the record of a run of "dapr backup".
func (w *world) savedAt(at time.Time) {
	ctx := w.t.Context()
	cluster := clusterbackup.Cluster{API: fake.NewClientset(w.objects["secret"]), Namespace: system}
	header, _, err := cluster.Collect(ctx, w.plane.release, at)
	require.NoError(w.t, err)
	require.NoError(w.t, cluster.SetRecord(ctx, header.Record()))
	w.objects["secret"], err = cluster.API.CoreV1().Secrets(system).Get(ctx, "dapr-trust-bundle", metav1.GetOptions{})
	require.NoError(w.t, err)
}

func TestBackupFile(t *testing.T) {
	secret := func(w *world) *corev1.Secret { return w.objects["secret"].(*corev1.Secret) }
	for want, c := range map[string]struct {
		change func(*world)
		level  Level
	}{
		"has the current values":               {func(*world) {}, OK},
		"has no backup file":                   {func(w *world) { w.production, secret(w).Annotations = true, nil }, Warning},
		"changes to the certificate authority": {func(w *world) { secret(w).Data["issuer.key"] = []byte("replaced") }, Warning},
		"changes to the chart's values":        {func(w *world) { w.plane.release.Values = helm.Values{"a": true} }, Warning},
		"changes to the jobs": {func(w *world) {
			w.plane.release.Manifest = "kind: StatefulSet\nmetadata: {name: dapr-scheduler-server}"
		}, Warning},
		"is not finished": {func(w *world) { secret(w).Annotations["dapr.io/backup-v1"] = `{"restoring":true}` }, Error},
	} {
		w := sound(t)
		w.savedAt(today)
		w.now = today.AddDate(0, 0, 8)
		c.change(w)
		found := slices.DeleteFunc(w.examine(), func(f Finding) bool { return f.Check != "backup-file" })
		require.Len(t, found, 1, want)
		require.Equal(t, c.level, found[0].Level, want)
		require.Contains(t, found[0].Found+found[0].Why, want)
	}
}
