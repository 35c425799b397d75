//go:build unix

package actors

import (
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi/kubeapitest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestANewClusterTakesOverTheJobsInPostgreSQL(t *testing.T) {
	tier.Second(t, "waits for an installation to be replaced")
	t.Parallel()
	address := servers.Postgres(t)
	install := func(uid types.UID) (r *replica, noted func(key string) bool) {
		cluster := kubeapitest.Start(t)
		cluster.Add("/api/v1/namespaces/default/configmaps", corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "dapr-scheduler-data", Namespace: "default", UID: uid}})
		r = newReplicas(t, 1, "http", "--mode=kubernetes", "--kubeconfig", kubeconfigOf(t, cluster), databaseFlag(t, address))[0]
		startReplicas(t, r)
		return r, func(key string) bool {
			found, err := kubeapi.Of[corev1.ConfigMap](cluster.Client(), "", "v1", "configmaps").Get(t.Context(), "default", "dapr-scheduler-data")
			require.NoError(t, err)
			return found.Data[key] != ""
		}
	}
	old, _ := install("old")
	require.NoError(t, old.schedule(shopJob("a"), "1h", 0))
	old.Kill()

	next, noted := install("next")
	require.Equal(t, []string{"a"}, next.names())
	next.Await("the installation knows the data", func() bool { return noted("created") })
	require.False(t, noted("lost"))
	old.launch(t)
	old.waitHealth("another installation has taken over")

	conn, err := pgx.Connect(t.Context(), address)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	_, err = conn.Exec(t.Context(), "DELETE FROM dapr_scheduler_jobs; UPDATE dapr_scheduler_lease SET revision = 0")
	require.NoError(t, err)
	next.Await("the installation knows of the restore", func() bool { return noted("lost") && noted("lostWrites") })
	require.Empty(t, next.names())
}
