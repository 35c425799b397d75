package host_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

// pair returns two hosts that reach each other. The second has the actor "far", and the first all others.
func pair(t *testing.T, s host.Settings, o host.Options) (near, far *sidecar) {
	t.Helper()
	t.Parallel()
	c := newCluster(t)
	near, far = c.add(s, o).listen(), c.add(s, o).listen()
	c.owners.Store("far", far)
	return near, far
}

func TestCallsReachTheOwner(t *testing.T) {
	near, far := pair(t, host.Settings{}, host.Options{})
	far.turn = func(_ context.Context, c *host.Call) (*app.Response, error) {
		assert.True(t, c.Caller.Remote)
		assert.Empty(t, c.Request.Header.Get(host.ReentrancyHeader))
		if c.Reminder != nil {
			return nil, errors.New(c.Callback)
		}
		return response(string(c.Request.Data) + " from " + c.Caller.AppID), nil
	}
	for range 2 { // over gRPC, then directly
		resp, err := near.Call(t.Context(), host.Call{Actor: cart("far"), Request: &app.Request{Path: "add", Data: []byte("tea")}})
		require.NoError(t, err)
		require.Equal(t, "tea from shop", string(resp.Data))
	}
	timer := &internalsv1.Reminder{ActorType: "cart", ActorId: "far", Name: "tick", IsTimer: true}
	_, err := near.Call(t.Context(), host.Call{Actor: cart("far"), Reminder: timer, Callback: "check"})
	require.Equal(t, "check", status.Convert(err).Message())
	require.Equal(t, []string{"far add", "far add", "far tick"}, far.seen())
}

func TestWaitingCallsFollowTheirActor(t *testing.T) {
	near, far := pair(t, host.Settings{DrainTimeout: time.Hour}, host.Options{})
	release := far.holding()
	running, waiting := near.start(t.Context(), far, "far", "hold"), near.start(t.Context(), far, "far", "waiting")
	near.cluster.owners.Delete("far")
	go func() {
		assert.NoError(t, <-waiting)
		close(release)
	}()
	far.Moved(t.Context(), func(string, string) bool { return true })
	require.NoError(t, <-running)
	require.Equal(t, []string{"far hold", "far is moved"}, far.seen())
	require.Equal(t, []string{"far waiting"}, near.seen())
}

func TestWhatIsRepeated(t *testing.T) {
	const twice = `{policies: {retries: {twice: {policy: constant, duration: 1ms, maxRetries: 2}}}, targets: {actors: {cart: {retry: twice}}}}`
	for name, c := range map[string]struct {
		policy   string
		err      error
		reminder bool
		turns    int
	}{
		"a failure":                {err: errors.New("failed"), turns: 1},
		"an app that died":         {err: status.Error(codes.Unavailable, "EOF"), turns: 1},
		"a quoted move":            {err: errors.New("(500) error invoke actor method: remote actor moved"), turns: 1},
		"an app that is starting":  {err: app.ErrNotListening, turns: 4},
		"a failure, with a policy": {policy: twice, err: errors.New("failed \xff"), turns: 3},
		"an unknown method":        {policy: twice, err: host.Permanent(errors.New("not found")), turns: 1},
		"a reminder":               {policy: twice, err: errors.New("failed"), reminder: true, turns: 1},
		"retries do not multiply":  {policy: twice, err: host.ErrNotRun, turns: 3},
	} {
		t.Run(name, func(t *testing.T) {
			var o host.Options
			if c.policy != "" {
				o.Rules = rules(t, c.policy)
			}
			near, far := pair(t, host.Settings{}, o)
			for id, s := range map[string]*sidecar{"near": near, "far": far} {
				s.turn = func(context.Context, *host.Call) (*app.Response, error) {
					if len(s.seen()) == 4 {
						return response(""), nil
					}
					return nil, c.err
				}
				call := host.Call{Actor: cart(id)}
				if c.reminder {
					call.Reminder = &internalsv1.Reminder{ActorType: "cart", ActorId: id}
				}
				_, err := near.Call(t.Context(), call)
				require.Equal(t, c.turns == 4, err == nil, err)
				require.Len(t, s.seen(), c.turns, id)
			}
		})
	}
}

// foreign is a sidecar of Dapr.
type foreign struct {
	internalsv1.UnimplementedServiceInvocationServer
	call func(context.Context) error
}

func (f foreign) CallActor(ctx context.Context, _ *internalsv1.InternalInvokeRequest) (*internalsv1.InternalInvokeResponse, error) {
	return &internalsv1.InternalInvokeResponse{Status: &internalsv1.Status{Code: 200}}, f.call(ctx)
}

func (c *cluster) addForeign(id string, call func(context.Context, *grpc.Server) error) {
	c.owners.Store(id, &sidecar{address: serve(c.tb, func(s *grpc.Server) {
		internalsv1.RegisterServiceInvocationServer(s, foreign{call: func(ctx context.Context) error { return call(ctx, s) }})
	})})
}

func TestTheTextOfAMoveIsThatOfDapr(t *testing.T) {
	const text = "error invoke actor method: remote actor moved"
	near, _ := pair(t, host.Settings{}, host.Options{})
	_, err := near.ServeActor(t.Context(), cart("far"), new(app.Request))
	require.Equal(t, codes.Internal, status.Code(err))
	require.Equal(t, text, status.Convert(err).Message())

	var calls atomic.Int32
	near.cluster.addForeign("foreign", func(context.Context, *grpc.Server) error {
		if calls.Add(1) < 3 {
			return status.Error(codes.Internal, text)
		}
		return nil
	})
	require.NoError(t, near.call(t.Context(), "foreign", "m"))
	require.EqualValues(t, 3, calls.Load())
}

func TestACallThatMayHaveRunIsNotRepeated(t *testing.T) {
	for name, fail := range map[string]func(*grpc.Server){
		"the host dies":      func(s *grpc.Server) { go s.Stop() },
		"the host is silent": func(*grpc.Server) {},
	} {
		t.Run(name, func(t *testing.T) {
			near, _ := pair(t, host.Settings{}, host.Options{})
			near.cluster.addForeign("1", func(ctx context.Context, s *grpc.Server) error {
				near.cluster.owners.Delete("1")
				fail(s)
				<-ctx.Done()
				return nil
			})
			err := near.call(t.Context(), "1", "m")
			require.ErrorIs(t, err, app.ErrInterrupted)
			require.ErrorIs(t, err, host.ErrCutOff, "a reminder would use up a retry")
			require.NotEqual(t, codes.Unavailable, status.Code(err), "a client would repeat it")
			require.Empty(t, near.seen())
		})
	}
}

func TestACallWhoseConnectionIsClosedWasCutOff(t *testing.T) {
	near, _ := pair(t, host.Settings{}, host.Options{})
	near.cluster.addForeign("1", func(context.Context, *grpc.Server) error {
		return status.Error(codes.Canceled, "grpc: the client connection is closing")
	})
	require.ErrorIs(t, near.call(t.Context(), "1", "m"), host.ErrCutOff, "a reminder would use up a retry")
}

func TestACallWaitsForTheSuccessorOfADeadHost(t *testing.T) {
	near, _ := pair(t, host.Settings{}, host.Options{})
	var server *grpc.Server
	near.cluster.owners.Store("1", &sidecar{address: serve(t, func(s *grpc.Server) { server = s })})
	server.Stop()
	defer time.AfterFunc(50*time.Millisecond, func() { near.cluster.owners.Delete("1") }).Stop()
	require.NoError(t, near.call(t.Context(), "1", "m"))
}

func TestAFiringForASilentHostGoesBackAfterOneAttempt(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	var attempts atomic.Int32
	near, _ := pair(t, host.Settings{}, host.Options{Unanswered: func(placementclient.Host) { attempts.Add(1) }})
	l, err := net.Listen("tcp", "127.0.0.1:0") // it never accepts, so no handshake ends
	require.NoError(t, err)
	defer l.Close()
	near.cluster.owners.Store("1", &sidecar{address: l.Addr().String()})
	_, err = near.Call(t.Context(), host.Call{Actor: cart("1"), Reminder: &internalsv1.Reminder{Name: "r"}})
	require.ErrorIs(t, err, host.ErrNotRun)
	require.Equal(t, int32(1), attempts.Load())
}

func TestWhoMayCall(t *testing.T) {
	near, far := pair(t, host.Settings{}, host.Options{Authorize: func(_ context.Context, c *host.Call) error {
		if c.Request.Path == "private" {
			return errors.New("not for " + c.Caller.AppID)
		}
		return nil
	}})
	err := near.call(t.Context(), "far", "private", "Dapr-Caller-App-Id", "another")
	require.ErrorIs(t, err, host.ErrDenied)
	require.ErrorContains(t, err, "not for shop")

	err = near.cluster.add(host.Settings{}, host.Options{Namespace: "test"}).call(t.Context(), "far", "m")
	require.Equal(t, codes.PermissionDenied, status.Code(err))
	require.ErrorContains(t, err, `the namespace "test"`)
	require.Empty(t, far.seen())
}

func TestTheSecretComesFromTheRegistry(t *testing.T) {
	c, dir := newCluster(t), t.TempDir()
	owner := c.add(host.Settings{}, host.Options{}).listen(peer.RequireSecret("open sesame")...)
	registration, err := instances.Register(dir, instances.Instance{AppID: "shop", PID: 1, Address: owner.address, Secret: "open sesame"})
	require.NoError(t, err)
	defer registration.Close()
	require.NoError(t, c.add(host.Settings{}, host.Options{Registry: dir}).call(t.Context(), "1", "m"))
}

// relay makes each turn call the next actor that its method lists, with these headers of its own request.
func relay(s *sidecar, headers ...string) {
	s.turn = func(ctx context.Context, c *host.Call) (*app.Response, error) {
		next, rest, _ := strings.Cut(c.Request.Path, " ")
		if next == "" {
			return response(""), nil
		}
		var passed []string
		for _, name := range headers {
			passed = append(passed, name, c.Request.Header.Get(name))
		}
		if err := s.call(ctx, next, rest, passed...); err != nil {
			return nil, fmt.Errorf("the app got: %v", err) //nolint:errorlint // an app passes on only the text
		}
		return response(""), nil
	}
}

func TestReentrancy(t *testing.T) {
	near, far := pair(t, host.Settings{Reentrant: true, MaxDepth: 2}, host.Options{})
	relay(near, host.ReentrancyHeader, host.TurnHeader)
	relay(far, host.ReentrancyHeader)
	require.NoError(t, near.call(t.Context(), "1", "far 1 far"))
	require.ErrorContains(t, near.call(t.Context(), "1", "far 1 far 1"), "maximum stack depth exceeded: the actor cart/1 has 2 reentrant calls")

	relay(near, host.TurnHeader)
	require.ErrorContains(t, near.call(t.Context(), "1", "1"), "cart/1 -> cart/1: pass on the header Dapr-Reentrancy-Id")

	release := near.holding()
	first, other := far.start(t.Context(), near, "1", "hold"), far.start(t.Context(), near, "1", "other")
	require.NotContains(t, near.seen(), "1 other")
	close(release)
	require.NoError(t, errors.Join(<-first, <-other))
}
