//go:build unix

package actors

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/wrapperspb"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi/kubeapitest"
	"github.com/hyperdapr/dapr/test/helpers/keda"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// promote makes the call of "dapr scheduler recover".
func (r *replica) promote() error {
	return r.adminConn.Invoke(r.T.Context(), "/dapr.scheduler.recovery.v1.Replica/Promote", wrapperspb.Bytes([]byte("{}")), new(wrapperspb.BytesValue))
}

// wakes reports whether the scaler calls an app active.
func (r *replica) wakes(appID string) (active bool) {
	r.T.Helper()
	trigger := keda.NewTrigger(r.dial(r.logged("for KEDA is listening on"), insecure.NewCredentials()), appID, nil)
	require.NoError(r.T, r.persist(func(ctx context.Context) (err error) {
		active, err = trigger.IsActive(ctx)
		return err
	}))
	return active
}

func TestSchedulersRecoverFromTheLastVolume(t *testing.T) {
	tier.Second(t, "is a long kill test")
	t.Parallel()
	cluster := kubeapitest.Start(t)
	cluster.Add("/api/v1/namespaces/default/configmaps", corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: "dapr-scheduler-data", Namespace: "default"}})
	noted := func(key string) bool {
		found, err := kubeapi.Of[corev1.ConfigMap](cluster.Client(), "", "v1", "configmaps").Get(t.Context(), "default", "dapr-scheduler-data")
		require.NoError(t, err)
		return found.Data[key] != ""
	}
	all := newReplicas(t, 3, "http", "--mode=kubernetes", "--kubeconfig", kubeconfigOf(t, cluster))
	for _, r := range all {
		r.args = append(r.args, "--scaler-port", servers.FreePort(t))
	}
	startReplicas(t, all...)
	survivor := all[2]
	require.NoError(t, survivor.schedule(shopJob("a"), "1h", 0))
	survivor.Await("the installation knows the data", func() bool { return noted("created") })
	require.False(t, survivor.wakes("asleep"), "the installation is new")
	require.ErrorContains(t, survivor.promote(), "needs no recovery")

	// In a majority of two, it stores each change. It stores that a change is committed only with the next one, and
	// etcd drops the others when it founds a cluster. So the job "last" may be lost.
	all[0].Stop()
	require.NoError(t, survivor.schedule(shopJob("b"), "1h", 0))
	require.NoError(t, survivor.schedule(shopJob("last"), "1h", 0))
	all[1].Kill()
	survivor.Kill()
	for _, r := range all[:2] {
		require.NoError(t, os.RemoveAll(filepath.Join(r.home, "data")))
		r.launch(t)
	}
	all[0].waitHealth("waits to join the others (s1: it has no data either; s2: ")
	require.ErrorContains(t, all[0].promote(), "it has no data")

	all[1].Kill()
	survivor.launch(t)
	all[0].waitHealth("dapr scheduler recover -k")
	require.ErrorContains(t, survivor.promote(), "s1 does not respond, and may have data")
	require.False(t, noted("lost"))

	all[1].launch(t)
	all[1].waitHealth("dapr scheduler recover -k")
	require.NoError(t, survivor.promote())
	for _, r := range all {
		r.waitHealth("ok\n")
	}
	survivor.WaitLog("data is new although the installation is not")
	survivor.Await("the installation knows of the loss", func() bool { return noted("lost") })
	require.True(t, survivor.wakes("asleep"))

	// The new cluster outlives its founder, and a restart.
	survivor.Stop()
	recovered := all[0].names()
	require.Subset(t, recovered, []string{"a", "b"})
	startReplicas(t, survivor)
	require.Equal(t, recovered, survivor.names())
}
