package root

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	k8stesting "k8s.io/client-go/testing"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// withSchedulers returns a person whose cluster has a pending pod of the scheduler, and then a running one for each
// handler of promotions. A nil handler stands for a release without that call.
func withSchedulers(t *testing.T, handlers ...func(context.Context) error) *person {
	t.Helper()
	pending := servicePod(kubernetes.Scheduler, "s-0")
	pending.Status.Phase = corev1.PodPending
	objects := fake.NewClientset(servicePod("dapr-operator", "operator"), pending)
	ports := map[string]string{}
	for i, promote := range handlers {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		server := grpc.NewServer()
		if promote != nil {
			schedulerapi.RegisterReplica(server, promote)
		}
		go server.Serve(l)
		t.Cleanup(server.Stop)
		name := fmt.Sprint("s-", i+1)
		ports[name+":50007"] = l.Addr().String()
		require.NoError(t, objects.Tracker().Add(servicePod(kubernetes.Scheduler, name)))
	}
	p := withPods(t, ports)
	var err error
	p.cluster, err = kubernetes.Connect(kubernetes.Options{Kubeconfig: filepath.Join(p.home, "kubeconfig")})
	require.NoError(t, err)
	p.cluster.Clientset = objects
	return p
}

func hasNoData(context.Context) error {
	return status.Error(codes.FailedPrecondition, "it has no data")
}

func TestRecoverPromotesOneReplica(t *testing.T) {
	var promotions atomic.Int32
	accept := func(context.Context) error {
		promotions.Add(1)
		return nil
	}
	out, errOut, code := withSchedulers(t, hasNoData, accept, accept).run("scheduler", "recover", "-k")
	require.Zero(t, code, errOut)
	assert.Contains(t, out+errOut, "The scheduler runs again, with the jobs and reminders of s-2")
	assert.EqualValues(t, 1, promotions.Load())
}

func TestRecoverGivesTheReasonOfEachReplica(t *testing.T) {
	_, errOut, code := withSchedulers(t, hasNoData, nil).run("scheduler", "recover", "-k")
	assert.Equal(t, 1, code)
	assert.Regexp(t, `nothing was changed.*
 +s-0: it does not run.*"kubectl delete -n dapr-system pvc/jobs-s-0 pod/s-0"
 +s-1: it has no data
 +s-2: its release cannot do this`, errOut)
}

func TestRecoverFailsIfTheReplicasCannotBeAwaited(t *testing.T) {
	p := withSchedulers(t, func(context.Context) error { return nil })
	p.cluster.Clientset.(*fake.Clientset).PrependReactor("list", "statefulsets", func(a k8stesting.Action) (bool, runtime.Object, error) {
		return true, nil, apierrors.NewForbidden(a.GetResource().GroupResource(), "", errors.New("no right"))
	})
	_, errOut, code := p.run("scheduler", "recover", "-k")
	assert.Equal(t, 1, code)
	assert.Contains(t, errOut, "s-1 has founded a new cluster, but the wait for its replicas has failed: list stateful sets")
}
