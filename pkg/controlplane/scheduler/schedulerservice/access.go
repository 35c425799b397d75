package schedulerservice

import (
	"context"
	"crypto/subtle"
	"fmt"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/etcdstore"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/security"
)

// A forwarded call has the leader's secret, and the identity in the certificate of the first caller.
const (
	secretHeader = "dapr-scheduler-secret"
	callerHeader = "dapr-scheduler-caller"
)

// onBehalf returns the context for forwarding the call in ctx. None of the caller's own headers go along.
func onBehalf(ctx context.Context, leader etcdstore.Candidate) context.Context {
	headers := metadata.Pairs(secretHeader, leader.Secret)
	if caller, ok := security.PeerID(ctx); ok {
		headers.Set(callerHeader, caller.String())
	}
	return metadata.NewOutgoingContext(ctx, headers)
}

// fromReplica reports whether another replica has forwarded the call in ctx.
func (r *router) fromReplica(ctx context.Context) bool {
	secrets := metadata.ValueFromIncomingContext(ctx, secretHeader)
	if len(secrets) != 1 || subtle.ConstantTimeCompare([]byte(secrets[0]), []byte(r.self.Secret)) != 1 {
		return false
	}
	peer, _ := security.PeerID(ctx)
	return r.identity == nil || peer == r.identity.ID()
}

// forFormerLeader reports whether the call in ctx was forwarded to an earlier process at this address. A follower does
// that until it learns of the restart.
func (r *router) forFormerLeader(ctx context.Context) bool {
	return strings.Join(metadata.ValueFromIncomingContext(ctx, secretHeader), "") != "" && !r.fromReplica(ctx)
}

// authorize lets an app act only as itself. Without TLS, nobody has an identity.
func (r *router) authorize(ctx context.Context, namespace, appID string) error {
	if r.identity == nil {
		return nil
	}
	caller, ok := security.PeerID(ctx)
	if r.fromReplica(ctx) {
		var err error
		caller, err = security.ParseID(strings.Join(metadata.ValueFromIncomingContext(ctx, callerHeader), ""))
		ok = err == nil
	}
	switch {
	case !ok:
		return status.Error(codes.Unauthenticated, "the caller has no certificate")
	case caller.Namespace != namespace || caller.AppID != appID:
		return fmt.Errorf("the certificate is for app %q in namespace %q, but the request is for app %q in namespace %q", caller.AppID, caller.Namespace, appID, namespace)
	}
	return nil
}

// isBackup reports whether the call in ctx comes from the scheduled backup of this control plane.
func (r *router) isBackup(ctx context.Context) bool {
	if r.identity == nil {
		return false
	}
	backup := r.identity.ID()
	backup.AppID = schedulerapi.BackupAppID
	peer, _ := security.PeerID(ctx)
	return peer == backup
}

// guardAdmin keeps apps from the admin calls, which the public port has only for replicas that forward them. The
// backup may list jobs, and nothing else.
func (r *router) guardAdmin(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
	service := schedulerapi.ServiceOf(info.FullMethod)
	if service != schedulerapi.AdminService && service != schedulerapi.DemandService {
		return handler(ctx, req)
	}
	if r.forFormerLeader(ctx) {
		return nil, errLeaderChanged
	}
	permitted := r.fromReplica(ctx) || info.FullMethod == schedulerapi.AdminList.FullName() && r.isBackup(ctx)
	if !permitted {
		return nil, status.Error(codes.PermissionDenied, "the jobs of all apps are only on the scheduler's --admin-port, on its loopback")
	}
	return handler(ctx, req)
}
