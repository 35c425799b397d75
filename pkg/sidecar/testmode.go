package sidecar

import (
	"context"
	"net/http"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
)

// serveTest serves the internal routes of "dapr test", if the sidecar is in its world.
func (s *Sidecar) serveTest() (err error) {
	if s.test == nil {
		return nil
	}
	parts := []testapi.Prober{readinessProber{s}}
	each(s.blocks, func(p testapi.Prober) { parts = append(parts, p) })
	var drainers []testapi.Drainer
	each(s.blocks, func(d testapi.Drainer) { drainers = append(drainers, d) })
	s.test.HandleReset(drainers...)
	testapi.Handle(s.test, testapi.ComponentsPath, func(context.Context, struct{}) (map[string]string, error) {
		categories := make(map[string]string)
		for _, c := range s.opener.Components() {
			categories[c.Spec.Name] = c.Spec.Category()
		}
		return categories, nil
	})
	testapi.Handle(s.test, testapi.EndpointsPath, func(context.Context, struct{}) (names []string, _ error) {
		if set := s.settings.Load(); set != nil {
			for _, e := range resource.Select[*resource.HTTPEndpoint](set.Resources) {
				names = append(names, e.Name())
			}
		}
		return names, nil
	})
	each(s.blocks, func(b *binding.Block) { testapi.Handle(s.test, testapi.TriggerPath, b.Trigger) })
	s.leaveTest, err = s.test.Serve(s.o.AppID, parts...)
	return err
}

// attachMock returns the context in which a resource is opened. If "dapr test" mocks or records the resource, the context
// has its client, and env tells that client the secrets.
func (s *Sidecar) attachMock(ctx context.Context, r resource.Resource, env *resource.Env) context.Context {
	if s.test == nil {
		return ctx
	}
	return testhooks.AttachMock(ctx, r.Head().Metadata.Annotations, env)
}

// readinessProber reports a sidecar that may not know yet which events wait for it.
type readinessProber struct{ sidecar *Sidecar }

// Probe implements testapi.Prober.
func (r readinessProber) Probe(_ context.Context, _ testapi.Probe, s *testapi.Status) {
	if missing := r.sidecar.ready.Missing(); len(missing) > 0 {
		s.Add(testapi.Running, "the sidecar is not ready: "+strings.Join(missing, ", "))
	}
}

// noteCalls makes the calls of the API count as work under "dapr test". Left out are those that only wait or watch.
// A call of another sidecar needs no note, because its sender has one.
func (s *Sidecar) noteCalls(api *httpapi.Options, rpc *grpcapi.Options) {
	if s.test == nil {
		return
	}
	begin := func(call string) (end func()) { return s.test.Begin("the call " + call + " runs") }
	noted := func(h httpapi.HandlerFunc) httpapi.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) error {
			if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
				defer begin(r.Method + " " + r.URL.EscapedPath())()
			}
			return h(w, r)
		}
	}
	for i, route := range api.Routes {
		if !route.AlwaysAllowed && route.Name != "WatchTopic" {
			api.Routes[i].Handler = noted(route.Handler)
		}
	}
	api.Fallback = noted(api.Fallback)

	proxy := rpc.Unknown
	rpc.Unknown = func(server any, stream grpc.ServerStream) error {
		method, _ := grpc.MethodFromServerStream(stream)
		defer begin(method)()
		return proxy(server, stream)
	}
	rpc.Extra = append(rpc.Extra, grpc.ChainUnaryInterceptor(func(ctx context.Context, req any, info *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
		switch info.FullMethod {
		case protos.TaskHubSidecarService_WaitForInstanceStart_FullMethodName, protos.TaskHubSidecarService_WaitForInstanceCompletion_FullMethodName:
		default:
			defer begin(info.FullMethod)()
		}
		return h(ctx, req)
	}))
}
