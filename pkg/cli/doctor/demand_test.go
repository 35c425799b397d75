package doctor

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

type listedDemand struct {
	schedulerapi.DemandServer
	apps []schedulerapi.AppDemand
}

func (l listedDemand) List(context.Context, string) ([]schedulerapi.AppDemand, error) {
	return l.apps, nil
}

func TestSleepingAppsAreFaultsOnlyIfTheirWorkWaits(t *testing.T) {
	template := func(id string) corev1.PodTemplateSpec {
		return corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Annotations: map[string]string{"dapr.io/enabled": "true", "dapr.io/app-id": id}}}
	}
	deployment := func(name, id string, replicas int32) *appsv1.Deployment {
		return &appsv1.Deployment{ObjectMeta: meta("shop", name), Spec: appsv1.DeploymentSpec{Replicas: &replicas, Template: template(id)}}
	}
	set := fake.NewClientset(
		deployment("mail", "mail", 0), deployment("blue", "web", 0), deployment("green", "web", 1),
		&appsv1.StatefulSet{ObjectMeta: meta("shop", "books"), Spec: appsv1.StatefulSetSpec{Replicas: new(int32), Template: template("books")}},
	)
	server := grpc.NewServer()
	schedulerapi.RegisterDemand(server, listedDemand{apps: []schedulerapi.AppDemand{
		{Namespace: "shop", AppID: "mail", NextDue: today.Add(3 * time.Hour)},
		{Namespace: "shop", AppID: "books", Waiting: 2, Since: today.Add(-5 * time.Minute)},
	}})
	s := &snapshot{Cluster: &Cluster{Client: &kubernetes.Client{Clientset: set}, Now: func() time.Time { return today }}}
	s.useScheduler(t, server)

	found, err := checkDemand(t.Context(), s)
	require.NoError(t, err)
	require.Len(t, found, 2)
	require.Equal(t, Warning, found[0].Level)
	require.Equal(t, "the app shop/books is asleep, and its work does not wake it: 2 jobs due, waiting for 5m", found[0].Found)
	require.Contains(t, found[0].Fix, "kubectl scale -n shop statefulset/books --replicas=1")
	require.Equal(t, info("1 app asleep: shop/mail (demand: next job in 3h)"), found[1])

	server.Stop()
	found, err = checkDemand(t.Context(), s)
	require.NoError(t, err)
	require.Len(t, found, 1)
	require.Equal(t, Info, found[0].Level)
	require.Equal(t, "2 apps asleep: shop/books, shop/mail", found[0].Found)
}

// useScheduler serves a fake scheduler until the test ends.
func (s *snapshot) useScheduler(t *testing.T, server *grpc.Server) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	s.scheduler = func(context.Context) (*grpc.ClientConn, func(), error) {
		conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		return conn, func() { conn.Close() }, err
	}
}
