package doctor

import (
	"context"
	"slices"
	"testing"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// listedKeys has sorted keys, and returns pages of one job.
type listedKeys struct {
	schedulerapi.Admin
	keys []string
}

func (l listedKeys) List(_ context.Context, req schedulerapi.ListRequest) (schedulerapi.Page, error) {
	i := slices.IndexFunc(l.keys, func(key string) bool { return key > req.After })
	if i < 0 {
		return schedulerapi.Page{}, nil
	}
	key, err := schedulerapi.ParseKey(l.keys[i])
	return schedulerapi.Page{Records: []schedulerapi.Record{{Key: key, Job: &schedulerv1.Job{}}}, Next: l.keys[i]}, err
}

func (s *snapshot) useKeys(t *testing.T, keys ...string) *grpc.Server {
	t.Helper()
	server := grpc.NewServer()
	schedulerapi.RegisterAdmin(server, listedKeys{keys: keys})
	s.useScheduler(t, server)
	return server
}

func TestJobsWithoutANamespace(t *testing.T) {
	s := &snapshot{
		Cluster:   &Cluster{Client: &kubernetes.Client{Clientset: fake.NewClientset(&corev1.Namespace{ObjectMeta: meta("", "shop")})}},
		namespace: "ops", services: []kubernetes.Service{{Name: kubernetes.Scheduler, Namespace: "ops", Healthy: true}},
	}
	server := s.useKeys(t,
		"actorreminder||old||Cart||ann||expire", "actorreminder||shop-2||Cart||ann||expire", "app||a; b||web||tidy", "app||shop-2||web||tidy",
		"app||shop||web||tidy", "app||shop||would fail if it were read",
	)
	found, err := checkOrphanedJobs(t.Context(), s)
	require.NoError(t, err)
	require.Len(t, found, 3)
	for i, name := range []string{"NAMESPACE", "old", "shop-2"} {
		require.Equal(t, Warning, found[i].Level)
		require.Contains(t, found[i].Fix, "dapr scheduler delete-all all -k -n "+name+" --scheduler-namespace ops")
	}

	server.Stop()
	_, err = checkOrphanedJobs(t.Context(), s)
	require.ErrorContains(t, err, "look for jobs without a namespace")
}
