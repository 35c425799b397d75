package schedulerservice

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// importingVariable has the value that schedulerapi.ImportingKey had when the container started. So only a scheduler that
// starts during an import depends on the API server.
const importingVariable = "DAPR_SCHEDULER_IMPORTING"

// importGate turns sidecars away while a migration or a restore imports jobs. Otherwise the import would bring back a job
// that an app has just deleted, and an app would be told that its job does not exist.
type importGate struct{ closed atomic.Bool }

func (g *importGate) check(method string) error {
	if g.closed.Load() && strings.HasPrefix(method, "/"+schedulerv1.Scheduler_ServiceDesc.ServiceName+"/") {
		return status.Error(codes.Unavailable, `the scheduler waits for the jobs that "dapr migrate" or "dapr init --from-backup" imports`)
	}
	return nil
}

func (g *importGate) unary(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	if err := g.check(info.FullMethod); err != nil {
		return nil, err
	}
	return handler(ctx, req)
}

func (g *importGate) stream(server any, call grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
	if err := g.check(info.FullMethod); err != nil {
		return err
	}
	return handler(server, call)
}

// awaitImport opens the gate when the ConfigMap no longer has the key.
func (r *replica) awaitImport(ctx context.Context) {
	r.Log.Info(`Sidecars are turned away until "dapr migrate" or "dapr init --from-backup" has imported the jobs`)
	configMaps := kubeapi.Of[configMap](r.cluster, "", "v1", "configmaps")
	pauses := backoff.Doubling{First: time.Second, Longest: time.Second}
	for {
		known, err := configMaps.Get(ctx, r.options.namespace, schedulerapi.RecoveryConfigMap)
		if apierrors.IsNotFound(err) || err == nil && known.Data[schedulerapi.ImportingKey] == "" {
			r.gate.closed.Store(false)
			r.Log.Info("The jobs are imported")
			return
		}
		if err == nil {
			r.reportRival(ctx, known.Data)
		}
		if pauses.Wait(ctx) != nil {
			return
		}
	}
}
