package invoke

import (
	"context"
	"errors"
	"slices"
	"strings"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
)

// Metadata of proxied gRPC calls.
const (
	calleeMD          = "dapr-callee-app-id"
	callerMD          = "dapr-caller-app-id"
	callerNamespaceMD = "dapr-caller-namespace"
	apiTokenMD        = "dapr-api-token"
	lastResortMD      = "dapr-last-resort"
)

var (
	_ grpc.StreamHandler = (*Block)(nil).ProxyFromApp
	_ grpc.StreamHandler = (*Block)(nil).ProxyFromPeer
)

// ProxyFromApp forwards a gRPC call to the app that the metadata dapr-app-id names.
// It is the handler for unknown services of the gRPC API, whose server must use
// peer.Codec.
func (b *Block) ProxyFromApp(_ any, in grpc.ServerStream) error {
	if method, _ := grpc.MethodFromServerStream(in); method == runtimev1.AppCallback_OnInvoke_FullMethodName {
		return b.invokeCallback(in)
	}
	method, md, err := methodAndMetadata(in)
	if err != nil {
		return err
	}
	ids := md.Get(appIDHeader)
	if len(ids) == 0 {
		return status.Errorf(codes.Unimplemented, "unknown method %s: %s", method, adviceFor(method))
	}
	c, err := b.parse(ids[0])
	if err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	md.Set(callerMD, b.o.AppID)
	md.Set(callerNamespaceMD, b.o.Namespace)
	md.Set(calleeMD, c.appID)
	md.Set(appIDHeader, ids[0])
	md.Delete(apiTokenMD) // it is for this sidecar, not for the app
	removeSignalKeys(md)
	p := newProxied(in, method, md)
	p.attempts = b.chains.begin(md["traceparent"])
	p.stream, p.marked = true, b.marked(md["baggage"])
	p.request.room = b.replayLimit(c.appID, p.attempts)
	if b.servesItself(in.Context(), c) {
		return withoutRefusal(p.forward(b.target(&b.once, c.appID, method, p.attempts, p.replayable), b.watchedProxy(c.appID, b.callApp)))
	}
	md.Set(capability.Failover.Key, "true")
	metrics := b.metrics.callee(c.appID)
	metrics.sent(streamType)
	err = p.forward(b.target(&b.toSidecar, c.appID, method, p.attempts, p.replayable), b.watchedProxy(c.appID, func(ctx context.Context, p *proxied) (resp *proxyResponse, err error) {
		err = b.reachOrWake(ctx, c, &p.hold, func(error) bool { return p.resendable() }, func(to peer.Target, lastResort bool) error {
			if lastResort {
				p.metadata.Set(lastResortMD, "true")
				defer p.metadata.Delete(lastResortMD)
			}
			conn, release, err := b.peers.Conn(to)
			if err != nil {
				return err
			}
			resp, err = p.call(ctx, conn, release)
			if err == nil && (resp.unsent || isRefusal(resp.failure)) && p.resendable() {
				_ = resp.Close()
				return peer.SentBy(resp.out, resp.failure)
			}
			return err
		})
		return resp, err
	}))
	if _, ok := status.FromError(err); !ok {
		err = status.Errorf(codes.Unavailable, "failed to invoke, id: %s, err: %v", ids[0], err)
	}
	metrics.received(streamType, int(status.Code(err)), 0)
	b.recordProxied(in.Context(), c.appID, method, err)
	return withoutRefusal(err)
}

// invokeCallback handles a call of OnInvoke in another app. This is the same as InvokeService, and so
// the access rules for the called method apply.
func (b *Block) invokeCallback(in grpc.ServerStream) error {
	message := new(commonv1.InvokeRequest)
	if err := in.RecvMsg(message); err != nil {
		return err
	}
	id := strings.Join(metadata.ValueFromIncomingContext(in.Context(), appIDHeader), "")
	resp, err := rpc{b: b}.InvokeService(in.Context(), &runtimev1.InvokeServiceRequest{Id: id, Message: message})
	if err != nil {
		return err
	}
	return in.SendMsg(resp)
}

// ProxyFromPeer forwards a gRPC call of another sidecar to the app. It is the
// handler for unknown services of the internal server, which must use peer.Codec.
func (b *Block) ProxyFromPeer(_ any, in grpc.ServerStream) error {
	method, md, err := methodAndMetadata(in)
	if err != nil {
		return err
	}
	// Only the target that the calling app has named can have a namespace.
	targets := slices.Concat(md[calleeMD], md[appIDHeader])
	if len(targets) == 0 {
		return status.Errorf(codes.Unimplemented, "unknown method %s", method)
	}
	if canFailOver := md[capability.Failover.Key] != nil; canFailOver {
		if err := b.refuseIfMisdirected(targets); err != nil {
			return err
		}
	}
	for _, target := range targets {
		if c, err := b.parse(target); err != nil || c != b.self() {
			return status.Errorf(codes.PermissionDenied, "this is the sidecar of %s in the namespace %s, not of %.200q", b.o.AppID, b.o.Namespace, target)
		}
	}
	if err := b.refuseIfStopping(md, capability.Failover.Key, lastResortMD); err != nil {
		return err
	}
	md.Set(calleeMD, b.o.AppID)
	caller := setCaller(in.Context(), md, callerMD, callerNamespaceMD)
	metrics := b.metrics.caller(caller.AppID)
	metrics.received.Inc()
	if err = nameDenial(b.checkAccess(in.Context(), caller, &app.Request{Path: method})); err == nil {
		leave := b.chains.enter(md["traceparent"], len(md[strings.ToLower(repeatedHeader)]) > 0)
		end := b.traceProxied(in.Context(), method, md)
		err = newProxied(in, method, md).forward(&b.once, b.callApp)
		end(err)
		if leave() && err != nil {
			in.SetTrailer(metadata.Pairs(exhaustedHeader, "true"))
		}
	}
	metrics.sent(int(status.Code(err)))
	return err
}

// callApp forwards a call to the app of this sidecar.
func (b *Block) callApp(ctx context.Context, p *proxied) (*proxyResponse, error) {
	if hooks := b.o.Hooks; hooks != nil {
		if resp, err := injectProxiedFaults(ctx, hooks, p); resp != nil || err != nil {
			return resp, err
		}
	}
	p.metadata.Delete(appIDHeader)
	for {
		to, session := b.o.App, b.o.Sessions.Pick(p.metadata["baggage"]...)
		if session != nil {
			to = session.App
		}
		resp, err := p.callChannel(b.whileDraining(ctx), to)
		switch {
		case session.Gone(err):
			continue
		case errors.Is(err, app.ErrUnhealthy):
			return nil, errUnhealthy
		case status.Code(err) == codes.Unavailable:
			return nil, errNotListening(err)
		case err == nil && (session != nil || b.o.Sessions.IsHolder()) && resp.failure != nil && len(resp.out.Trailer()) == 0:
			resp.failure = unrepeatable(resp.failure) // a status of the app itself comes with a trailer
		}
		return resp, err
	}
}

// callChannel forwards a call to an app, which may be nil. After an error, the app has not got the call.
func (p *proxied) callChannel(ctx context.Context, to *app.Channel) (*proxyResponse, error) {
	if to == nil {
		return nil, status.Error(codes.FailedPrecondition, errNoApp.Error())
	}
	to.Authorize(p.metadata)
	conn, release, err := to.Conn(ctx)
	if err != nil {
		return nil, err
	}
	resp, err := p.call(ctx, conn, release)
	if err == nil && resp.unsent {
		_ = resp.Close()
		return nil, resp.failure
	}
	p.exhausted = false // only a sidecar can report exhausted retries
	return resp, err
}

// methodAndMetadata returns the method of a call and a copy of its metadata. Dapr's
// own services are an error: only sidecars may call each other or the callbacks of
// their app. Otherwise apps could forge events and avoid the access rules.
func methodAndMetadata(in grpc.ServerStream) (method string, md metadata.MD, err error) {
	method, _ = grpc.MethodFromServerStream(in)
	if strings.HasPrefix(strings.TrimLeft(method, "/"), "dapr.proto.") {
		return "", nil, status.Errorf(codes.Unimplemented, "unknown method %s", method)
	}
	md, _ = metadata.FromIncomingContext(in.Context())
	md = md.Copy()
	if md == nil {
		md = metadata.MD{}
	}
	return method, md, nil
}

// adviceFor says what to do about an unknown method whose call names no app. gRPC also passes the unknown methods of
// the sidecar's own services to the proxy.
func adviceFor(method string) string {
	name, ofWorkflows := strings.CutPrefix(method, "/TaskHubSidecarService/")
	switch {
	case !ofWorkflows:
		return "to call it in another app, name the app in the metadata " + appIDHeader
	case strings.Contains(name, "WorkflowSchedule"):
		return `the workflow schedules of Dapr 1.20 are not supported; for scheduled workflows, ` +
			`schedule a job with the data {"dapr.io/startWorkflow": {"name": "WORKFLOW"}}`
	}
	return "this sidecar's workflow API does not have it; upgrade the sidecar, or use an SDK for its version of Dapr"
}
