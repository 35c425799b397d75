package invoke

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/nameresolution"
	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/nameresolution"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// pod is a replica of the app "shop" with an address of its own. Its app responds with the size of the request.
type pod struct {
	testgrpc.UnimplementedTestServiceServer
	ip        string
	gate      app.Gate
	calls     atomic.Int32
	closePort func()
	// crashes makes the app end each request without a response.
	crashes atomic.Bool
}

func (p *pod) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.calls.Add(1)
	n, _ := io.Copy(io.Discard, r.Body)
	if p.crashes.Load() {
		panic(http.ErrAbortHandler)
	}
	_, _ = io.WriteString(w, strconv.FormatInt(n, 10)+r.Header.Get(lastResortHeader))
}

func (p *pod) StreamingInputCall(stream testgrpc.TestService_StreamingInputCallServer) error {
	p.calls.Add(1)
	size := len(metadata.ValueFromIncomingContext(stream.Context(), lastResortMD))
	for {
		in, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return stream.SendAndClose(&testgrpc.StreamingInputCallResponse{AggregatedPayloadSize: int32(size)})
		}
		if err != nil {
			return err
		}
		size += len(in.GetPayload().GetBody())
	}
}

// deployment has pods behind one DNS name, and a caller that repeats no call after a pause.
type deployment struct {
	t        *testing.T
	protocol app.Protocol
	port     string
	pods     int
	dns      atomic.Pointer[[]string]
	caller   *stack
}

func newDeployment(t *testing.T, protocol app.Protocol, direct bool) *deployment {
	t.Helper()
	d := &deployment{t: t, protocol: protocol, port: servers.FreePort(t)}
	d.caller = start(t, t.TempDir(), "caller", func(o *Options) {
		o.Retry, o.DisableDirect = new(resiliency.Policy), !direct
		o.LookupHost = func(context.Context, string) ([]string, error) { return *d.dns.Load(), nil }
		o.OpenResolver = func(ctx context.Context, _ resource.NameResolution) (nameresolution.Resolver, error) {
			r := nameresolution.NewKubernetes(nil)
			return r, r.Init(ctx, contrib.Metadata{Configuration: map[string]any{"template": "{{.ID}}.invalid:" + d.port}})
		}
	})
	return d
}

func (d *deployment) add(change ...func(*app.Options)) *pod {
	d.t.Helper()
	d.pods++
	p := &pod{ip: "127.0.1." + strconv.Itoa(d.pods)}
	l, err := net.Listen("tcp", "127.0.0.1:"+servers.FreePort(d.t)) // no other server may get the port once it is closed
	require.NoError(d.t, err)
	if d.protocol == app.GRPC {
		server := grpc.NewServer()
		testgrpc.RegisterTestServiceServer(server, p)
		go func() { _ = server.Serve(l) }()
		p.closePort = server.GracefulStop
	} else {
		server := &httptest.Server{Listener: l, Config: &http.Server{Handler: p}}
		server.Start()
		p.closePort = server.Close
	}
	d.t.Cleanup(p.closePort)
	internal, err := net.Listen("tcp", net.JoinHostPort(p.ip, d.port))
	require.NoError(d.t, err)
	startOn(d.t, internal, true, d.t.TempDir(), "shop", withApp(d.t, d.protocol, l.Addr().String(), change...), func(o *Options) { o.Gate = &p.gate })
	return p
}

func (d *deployment) publish(pods ...*pod) {
	var ips []string
	for _, p := range pods {
		ips = append(ips, p.ip)
	}
	d.dns.Store(&ips)
}

// call sends ten parts of a size, and checks that an app has got them all and nothing else.
func (d *deployment) call(part int) {
	d.t.Helper()
	if d.protocol != app.GRPC {
		_, body := call(d.t, http.MethodPost, d.caller.url+"/v1.0/invoke/shop/method/m", strings.Repeat("x", 10*part))
		require.Equal(d.t, strconv.Itoa(10*part), body)
		return
	}
	stream, err := testgrpc.NewTestServiceClient(d.caller.api).StreamingInputCall(metadata.AppendToOutgoingContext(d.t.Context(), appIDHeader, "shop"))
	require.NoError(d.t, err)
	for range 10 {
		_ = stream.Send(&testgrpc.StreamingInputCallRequest{Payload: &testgrpc.Payload{Body: make([]byte, part)}}) // CloseAndRecv has the error
	}
	response, err := stream.CloseAndRecv()
	require.NoError(d.t, err)
	require.EqualValues(d.t, 10*part, response.GetAggregatedPayloadSize())
}

func TestRollingUpdate(t *testing.T) {
	for name, tt := range map[string]struct {
		protocol app.Protocol
		direct   bool
		part     int
	}{
		"direct connections": {app.HTTP, true, 10},
		"over gRPC":          {app.HTTP, false, 10},
		"a streamed body":    {app.HTTP, true, 350 << 10},
		"a proxied stream":   {app.GRPC, true, 10},
		"a large stream":     {app.GRPC, true, 350 << 10},
	} {
		for how, stop := range map[string]func(*pod){
			"the sidecar drains":      func(p *pod) { p.gate.SetClosed(true) },
			"the app closes its port": func(p *pod) { p.closePort() },
		} {
			t.Run(name+"/"+how, func(t *testing.T) {
				t.Parallel()
				d := newDeployment(t, tt.protocol, tt.direct)
				old, next := []*pod{d.add(), d.add(), d.add(), d.add()}, d.add()
				d.publish(old...)
				for i := 0; old[3].calls.Load() == 0 || i < 5; i++ {
					d.call(1)
				}
				// DNS has a cache, so it still names the old pods. The caller has not looked since the new one has come.
				d.publish(append(old, next)...)
				for _, p := range old[:3] {
					stop(p)
					p.calls.Store(0)
				}
				eventually.True(t, func() bool {
					d.call(tt.part)
					return next.calls.Load() > 0
				}, "the new pod gets calls")
				stop(old[3])
				old[3].calls.Store(0)
				for range 5 {
					d.call(tt.part)
				}
				for _, p := range old {
					require.Zero(t, p.calls.Load())
				}
			})
		}
	}
}

func TestAnUnhealthyReplicaGetsNoCalls(t *testing.T) {
	for _, protocol := range []app.Protocol{app.HTTP, app.GRPC} {
		t.Run(string(protocol), func(t *testing.T) {
			t.Parallel()
			d := newDeployment(t, protocol, true)
			// Nothing runs its health checks, so it never passes one.
			sick := d.add(func(o *app.Options) { o.Health = &app.HealthOptions{Timeout: time.Millisecond} })
			d.publish(sick, d.add())
			for range 20 {
				d.call(10)
			}
			require.Zero(t, sick.calls.Load())
		})
	}
}

func TestADrainingReplicaIsTheLastResort(t *testing.T) {
	for _, protocol := range []app.Protocol{app.HTTP, app.GRPC} {
		t.Run(string(protocol), func(t *testing.T) {
			t.Parallel()
			d := newDeployment(t, protocol, true)
			old, next := d.add(), d.add()
			d.publish(old)
			old.gate.SetClosed(true)
			for _, part := range []int{1, 1, 350 << 10} {
				d.call(part)
			}
			require.EqualValues(t, 3, old.calls.Load())

			d.publish(next)
			eventually.True(t, func() bool {
				d.call(1)
				return next.calls.Load() > 0
			}, "the new pod gets calls")
		})
	}
}

func TestACallThatHasFailedInTheAppDoesNotGoToADrainingReplica(t *testing.T) {
	t.Parallel()
	d := newDeployment(t, app.HTTP, true)
	old, next := d.add(), d.add()
	d.publish(old)
	d.call(1)
	old.gate.SetClosed(true)
	next.crashes.Store(true)
	d.publish(old, next)
	calls := int32(1)
	eventually.True(t, func() bool {
		call(t, http.MethodPost, d.caller.url+"/v1.0/invoke/shop/method/m", "x")
		calls++
		return next.calls.Load() > 0
	}, "the new pod gets calls")
	require.Equal(t, calls, old.calls.Load()+next.calls.Load())
}

// Dapr's sidecars and our older ones would fail a call that is refused.
func TestADrainingReplicaServesOlderSidecars(t *testing.T) {
	for _, protocol := range []app.Protocol{app.HTTP, app.GRPC} {
		t.Run(string(protocol), func(t *testing.T) {
			t.Parallel()
			d := newDeployment(t, protocol, false)
			p := d.add()
			p.gate.SetClosed(true)
			conn, err := grpc.NewClient(net.JoinHostPort(p.ip, d.port), grpc.WithTransportCredentials(insecure.NewCredentials()))
			require.NoError(t, err)
			defer conn.Close()

			if protocol == app.HTTP {
				_, err = internalsv1.NewServiceInvocationClient(conn).CallLocal(t.Context(), &internalsv1.InternalInvokeRequest{
					Ver: internalsv1.APIVersion_V1, Message: &commonv1.InvokeRequest{Method: "m"},
				})
			} else {
				var stream testgrpc.TestService_StreamingInputCallClient
				stream, err = testgrpc.NewTestServiceClient(conn).StreamingInputCall(metadata.AppendToOutgoingContext(t.Context(), appIDHeader, "shop"))
				require.NoError(t, err)
				_, err = stream.CloseAndRecv()
			}
			require.NoError(t, err)
			require.EqualValues(t, 1, p.calls.Load())
		})
	}
}
