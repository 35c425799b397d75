//go:build unix

package actors

import (
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi/kubeapitest"
	"github.com/hyperdapr/dapr/test/helpers/rig"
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

// The scheduler on etcd shows that the deletion has been announced.
func TestJobsInPostgreSQLSurviveTheirNamespace(t *testing.T) {
	tier.Second(t, "starts PostgreSQL")
	t.Parallel()
	cluster := kubeapitest.Start(t)
	args := []string{"--mode=kubernetes", "--kubeconfig", kubeconfigOf(t, cluster)}
	onEtcd := newReplicas(t, 1, "http", args...)[0]
	onPostgreSQL := newReplicas(t, 1, "http", append(args, "--postgresql-installation=one", databaseFlag(t, servers.Postgres(t)))...)[0]
	startReplicas(t, onEtcd, onPostgreSQL)
	job := shopJob("a")
	require.NoError(t, onPostgreSQL.schedule(job, "1h", 0))
	for range 3 {
		require.NoError(t, onEtcd.schedule(job, "1h", 0))
		onEtcd.Await("etcd has no job", func() bool {
			cluster.Add("/api/v1/namespaces", metav1.PartialObjectMetadata{ObjectMeta: metav1.ObjectMeta{Name: job.Namespace}})
			require.NoError(t, kubeapi.Of[metav1.PartialObjectMetadata](cluster.Client(), "", "v1", "namespaces").Delete(t.Context(), "", job.Namespace))
			return len(onEtcd.names()) == 0
		})
	}
	require.Equal(t, []string{"a"}, onPostgreSQL.names())
}

func TestSelfHostedInstallationsWarnOfASharedDatabase(t *testing.T) {
	tier.Second(t, "waits for a lease to end")
	t.Parallel()
	const warning = "both share all jobs"
	database := databaseFlag(t, servers.Postgres(t))
	own := newReplicas(t, 2, "http", database)
	startReplicas(t, own[0])
	own[0].Kill()
	startReplicas(t, own...)
	require.NotContains(t, own[0].Log()+own[1].Log(), warning, "neither a listed replica nor a killed process counts")

	other := newReplicas(t, 1, "http", database)[0]
	startReplicas(t, other)
	own[0].WaitLog(warning)
	other.Await("it warns of both", func() bool { return strings.Count(other.Log(), warning) == 2 })
}

func TestASchedulerTellsARestoreWhatItFindsInPostgreSQL(t *testing.T) {
	tier.Second(t, "starts PostgreSQL")
	t.Parallel()
	address := servers.Postgres(t)
	install := func(installation, importing, key, want string) (*rig.Process, *kubeapitest.Server) {
		cluster := kubeapitest.Start(t)
		cluster.Add("/api/v1/namespaces/default/configmaps", corev1.ConfigMap{
			ObjectMeta: metav1.ObjectMeta{Name: "dapr-scheduler-data", Namespace: "default", UID: types.UID(installation)}, Data: map[string]string{"importing": importing},
		})
		r := newReplicas(t, 1, "http", "--mode=kubernetes", "--kubeconfig", kubeconfigOf(t, cluster), databaseFlag(t, address))[0]
		p := rig.Spawn(t, r.home, "controlplane", r.args, []string{"DAPR_SCHEDULER_IMPORTING=" + importing})
		p.Await("the ConfigMap has "+key, func() bool {
			found, err := kubeapi.Of[corev1.ConfigMap](cluster.Client(), "", "v1", "configmaps").Get(t.Context(), "default", "dapr-scheduler-data")
			return err == nil && found.Data[key] == want
		})
		return p, cluster
	}
	restore := func(installation, key, want string) (*rig.Process, *kubeapitest.Server) {
		return install(installation, "true", key, want)
	}
	old, _ := restore("old", "store", "postgresql")
	beside, _ := restore("new", "rival-v1", "old")
	beside.Stop()
	old.Stop()

	conn, err := pgx.Connect(t.Context(), address)
	require.NoError(t, err)
	defer conn.Close(t.Context())
	const backedUp = "2020-01-02T03:04:05Z"
	_, err = conn.Exec(t.Context(), "UPDATE dapr_scheduler_lease SET expires = '"+backedUp+"'")
	require.NoError(t, err)
	plain, _ := install("old", "", "store", "postgresql") // The user forgets --from-backup at first.
	time.Sleep(time.Second)
	plain.Stop()
	unfinished, _ := restore("old", "last-used-v1", backedUp)
	unfinished.Stop()
	repeated, cluster := restore("old", "last-used-v1", backedUp)
	_, err = kubeapi.Of[corev1.ConfigMap](cluster.Client(), "", "v1", "configmaps").
		Patch(t.Context(), "default", "dapr-scheduler-data", types.MergePatchType, []byte(`{"data":{"importing":""}}`))
	require.NoError(t, err)
	repeated.Await("no later restore finds that time", func() bool {
		notes, err := conn.Exec(t.Context(), "SELECT FROM dapr_scheduler_notes WHERE key = 'last-used-v1'")
		return err == nil && notes.RowsAffected() == 0
	})
}
