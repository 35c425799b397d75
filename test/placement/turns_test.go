package placement

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/controlplane/placement"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

// These tests run real hosts of actors, whose turns take as long as their method's name says.

const (
	drainTimeout = time.Minute
	roundTimeout = 6 * time.Second
	// longTurn outlasts every other timeout of a handover, and the longest outage in these tests.
	longTurn = 50 * time.Second
	// busyActors is enough for each change to move some of them.
	busyActors = 12
)

// deployment has the replicas of an app, and a sidecar that calls them.
type deployment struct {
	*world
	caller   *replica
	network  sync.Map // of an address to its *bufconn.Listener
	stopping sync.WaitGroup
	// deactivation is how long the app takes to deactivate an actor. Set it before the first replica starts.
	deactivation time.Duration
	// queued has the results of queueCalls.
	queued []func() (time.Duration, error)

	mu      sync.Mutex
	running map[string]*replica // by the actor's id
}

// replica is a sidecar with its app.
type replica struct {
	*host.Host
	*link
	deployment *deployment
	client     *placementclient.Client
	server     *grpc.Server
	address    string
	disconnect func()
}

func deploy(t *testing.T, o placement.Options, test func(*testing.T, *deployment)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		d := &deployment{world: newWorld(t, o, false), running: make(map[string]*replica)}
		t.Cleanup(d.stopping.Wait)
		d.appID = "web"
		d.caller = d.newSidecar()
		d.appID = "counter"
		test(t, d)
	})
}

// dial connects to another sidecar. A kill closes the connection.
func (r *replica) dial(ctx context.Context, address string) (net.Conn, error) {
	if _, dead := r.state(); dead {
		return nil, errors.New("the sidecar was killed")
	}
	l, _ := r.deployment.network.Load(address)
	conn, err := l.(*bufconn.Listener).DialContext(ctx)
	if err == nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.far = append(r.far, conn)
	}
	return conn, err
}

func (d *deployment) newSidecar() *replica {
	r := &replica{deployment: d, link: &link{w: d.world, latency: time.Millisecond}, server: grpc.NewServer(peer.ServerOptions()...)}
	o := d.clientOptions(r.connect)
	o.Moved = func(ctx context.Context, moved func(actorType, id string) bool) { r.Moved(ctx, moved) }
	o.Lost = func(reason error) { r.Lost(reason) }
	r.client, r.address = placementclient.New(o), o.Address
	r.Host = host.New(host.Options{
		AppID: o.AppID, Namespace: o.Namespace, Placement: r.client, State: fenced.New(nil), Peers: peer.ClientOptions{DisableDirect: true, Dial: r.dial},
	})
	l := bufconn.Listen(16 << 10)
	d.network.Store(r.address, l)
	peer.Register(r.server, peer.WithActors(struct{ peer.Handler }{}, r.Host), 1<<20, false)
	go r.server.Serve(l)
	d.tb.Cleanup(r.end)
	r.disconnect = run(d.tb, r.client)
	return r
}

// end closes the connections of the sidecar, and aborts its turns.
func (r *replica) end() {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	r.server.Stop()
	_ = r.Close(ended) // it fails if it is closed already
}

// add returns a new replica that is ready.
func (d *deployment) add() *replica {
	r := d.newSidecar()
	r.Register(actorType, host.Settings{DrainTimeout: drainTimeout, RoundTimeout: roundTimeout, Reentrant: true}, r)
	r.client.SetTypes([]string{actorType})
	require.NoError(d.tb, r.client.WaitReady(d.tb.Context()))
	return r
}

// remove stops a replica in the background, as a sidecar does. It returns when the round has had time to end.
func (d *deployment) remove(r *replica) {
	d.stopping.Go(func() {
		r.client.SetTypes(nil)
		r.Unregister(d.tb.Context(), actorType)
		_ = r.client.Leave(d.tb.Context()) // it fails only at the end of the test
		r.server.GracefulStop()
		r.disconnect()
		r.end()
	})
	time.Sleep(time.Second)
}

// Turn implements host.Handler. With the header Then, the turn ends with a call of the first actor that it names, which
// gets the others.
func (r *replica) Turn(ctx context.Context, c *host.Call) (*app.Response, error) {
	d := r.deployment
	d.mu.Lock()
	other := d.running[c.ID]
	d.running[c.ID] = r
	d.mu.Unlock()
	assert.True(d.tb, other == nil || other == r, "%s runs on two replicas", c.ID)
	defer func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.running[c.ID] = other
	}()

	takes, _ := time.ParseDuration(c.Request.Path + c.Reminder.GetName()) // the tests write durations
	select {
	case <-time.After(takes):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if then := c.Request.Header["Then"]; len(then) > 0 {
		header := http.Header{"Then": then[1:], host.ReentrancyHeader: c.Request.Header[host.ReentrancyHeader]}
		return r.Call(ctx, host.Call{Actor: host.Actor{Type: actorType, ID: then[0]}, Request: &app.Request{Path: "0s", Header: header}})
	}
	return &app.Response{Status: http.StatusOK, Header: http.Header{}}, nil
}

// Deactivate implements host.Handler.
func (r *replica) Deactivate(ctx context.Context, _ host.Actor, _ host.Reason) error {
	select {
	case <-time.After(r.deployment.deactivation):
	case <-ctx.Done():
	}
	return ctx.Err()
}

// callAll calls a group of actors, and returns when the calls have arrived. Each turn ends with a chain of calls to the
// actors of the same number in other groups. wait returns the errors, and how long the last call took.
func (d *deployment) callAll(ctx context.Context, group string, takes time.Duration, then ...string) (wait func() (time.Duration, error)) {
	var calls sync.WaitGroup
	errs, took := make([]error, busyActors), make([]time.Duration, busyActors)
	began := time.Now()
	for i := range busyActors {
		header := http.Header{}
		for _, next := range then {
			header.Add("Then", fmt.Sprint(next, i))
		}
		calls.Go(func() {
			actor := host.Actor{Type: actorType, ID: fmt.Sprint(group, i)}
			_, errs[i] = d.caller.Call(ctx, host.Call{Actor: actor, Request: &app.Request{Path: takes.String(), Header: header}})
			took[i] = time.Since(began)
		})
	}
	time.Sleep(100 * time.Millisecond)
	return func() (time.Duration, error) {
		calls.Wait()
		return slices.Max(took), errors.Join(errs...)
	}
}

// queueCalls sends one more call to each actor of the group "busy".
func (d *deployment) queueCalls() {
	d.queued = append(d.queued, d.callAll(d.tb.Context(), "busy", time.Second))
}

// succeed requires that all calls succeed within a time.
func succeed(t *testing.T, wait func() (time.Duration, error), limit time.Duration) {
	t.Helper()
	took, err := wait()
	require.NoError(t, err)
	require.Less(t, took, limit)
}

// restartPlacement keeps one replica away from the next placement, until that has given its actors to the others.
func (d *deployment) restartPlacement(late *replica) {
	d.shutDown()
	time.Sleep(100 * time.Millisecond)
	late.cut(25 * time.Second)
	time.Sleep(10 * time.Second)
	d.startPlacement()
	time.Sleep(6 * time.Second)
}

func TestNoPlannedChangeCutsOffATurn(t *testing.T) {
	for name, tt := range map[string]struct {
		options placement.Options
		change  func(d *deployment, a, b *replica)
	}{
		"scale up":   {change: func(d *deployment, _, _ *replica) { d.add() }},
		"scale down": {change: func(d *deployment, a, _ *replica) { d.remove(a) }},
		"up and down": {change: func(d *deployment, _, _ *replica) {
			r := d.add()
			d.queueCalls()
			d.remove(r)
		}},
		"rollout": {change: func(d *deployment, a, b *replica) {
			for _, old := range []*replica{a, b} {
				d.add()
				d.remove(old)
			}
		}},
		"placement restarts": {change: func(d *deployment, a, _ *replica) { d.restartPlacement(a) }},
		"placement restarts on one machine": {
			options: placement.Options{OneMachine: true}, change: func(d *deployment, a, _ *replica) { d.restartPlacement(a) },
		},
		"placement restarts in a round, and a replica joins": {change: func(d *deployment, _, _ *replica) {
			d.stopping.Go(func() { d.add() })
			time.Sleep(100 * time.Millisecond)
			d.shutDown()
			time.Sleep(10 * time.Second)
			d.startPlacement()
			time.Sleep(6 * time.Second)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			deploy(t, tt.options, func(t *testing.T, d *deployment) {
				a, b := d.add(), d.add()
				succeed(t, d.callAll(t.Context(), "idle", 0), time.Second)
				// Each long turn calls another actor, which re-enters the first one.
				running := d.callAll(t.Context(), "busy", longTurn, "idle", "busy")
				d.queueCalls()

				tt.change(d, a, b)
				d.queueCalls()
				succeed(t, d.callAll(t.Context(), "idle", 0), time.Second)
				succeed(t, running, longTurn+time.Second)
				for _, wait := range d.queued {
					succeed(t, wait, longTurn+5*time.Second)
				}
			})
		})
	}
}

func TestOnlyItsOwnActorWaitsForATurnThatNeverEnds(t *testing.T) {
	deploy(t, placement.Options{}, func(t *testing.T, d *deployment) {
		d.deactivation = time.Hour // the app hangs
		old := d.add()
		succeed(t, d.callAll(t.Context(), "idle", 0), time.Second)
		running := d.callAll(t.Context(), "busy", time.Hour)
		d.add()
		d.remove(old)
		later := d.callAll(t.Context(), "busy", 0)
		succeed(t, d.callAll(t.Context(), "idle", 0), 5*time.Second)

		took, err := running()
		require.ErrorIs(t, err, host.ErrCutOff)
		require.InDelta(t, drainTimeout, took, float64(time.Second))
		succeed(t, later, drainTimeout+5*time.Second)
	})
}

func TestTheNextHostDoesNotWaitForAKilledOne(t *testing.T) {
	deploy(t, placement.Options{}, func(t *testing.T, d *deployment) {
		const lives = 20 * time.Second
		old := d.add()
		running := d.callAll(t.Context(), "busy", longTurn)
		d.add()
		d.remove(old)
		later := d.callAll(t.Context(), "busy", 0)
		time.Sleep(lives)
		old.kill()
		old.end()
		succeed(t, later, lives+5*time.Second)
		_, err := running()
		require.ErrorIs(t, err, host.ErrCutOff)
	})
}

func TestACallThatWaitsForTheOldHostLeavesWithItsCaller(t *testing.T) {
	deploy(t, placement.Options{}, func(t *testing.T, d *deployment) {
		old := d.add()
		running := d.callAll(t.Context(), "busy", longTurn)
		next := d.add()
		d.remove(old)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := d.callAll(ctx, "busy", 0)()
		require.Error(t, err)
		succeed(t, running, longTurn+time.Second)
		time.Sleep(time.Second)
		require.Equal(t, []host.Count{{Type: actorType}}, next.Counts())
	})
}

// Another app takes no part in a handover, so the round waits. It must end before placement drops the old host.
func TestARoundWaitsOnlyBrieflyForATurn(t *testing.T) {
	deploy(t, placement.Options{OneMachine: true}, func(t *testing.T, d *deployment) {
		old := d.add()
		short, long := d.callAll(t.Context(), "short", 5*time.Second), d.callAll(t.Context(), "long", longTurn)
		d.appID = "meter"
		began := time.Now()
		d.add()
		require.Less(t, time.Since(began), roundTimeout+time.Second)
		require.Positive(t, old.Counts()[0].Pending, "the turns of the actors that stay go on")
		succeed(t, short, 6*time.Second)
		_, err := long()
		require.ErrorIs(t, err, host.ErrCutOff)
	})
}

func TestAnUnplannedLossOfPlacementAbortsTheTurns(t *testing.T) {
	for name, before := range map[string]func(*deployment){
		"at first": func(*deployment) {},
		"after a failover": func(d *deployment) {
			d.shutDown()
			d.startPlacement()
			time.Sleep(time.Second)
		},
		"after a restart": func(d *deployment) {
			d.shutDown()
			time.Sleep(10 * time.Second)
			d.startPlacement()
			time.Sleep(6 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			deploy(t, placement.Options{}, func(t *testing.T, d *deployment) {
				d.add()
				succeed(t, d.callAll(t.Context(), "idle", 0), time.Second)
				before(d)
				running := d.callAll(t.Context(), "busy", longTurn)
				d.kill()
				took, err := running()
				require.ErrorIs(t, err, host.ErrCutOff)
				require.Less(t, took, 5*time.Second)
			})
		})
	}
}

func TestAReminderOutlastsItsScheduler(t *testing.T) {
	deploy(t, placement.Options{}, func(t *testing.T, d *deployment) {
		r, actor := d.add(), host.Actor{Type: actorType, ID: "a"}
		for takes, want := range map[time.Duration]error{longTurn: nil, time.Hour: context.Canceled} {
			stream, cancel := context.WithTimeout(t.Context(), time.Second)
			_, err := r.Call(stream, host.Call{Actor: actor, Reminder: &internalsv1.Reminder{Name: takes.String()}})
			cancel()
			require.ErrorIs(t, err, want)
		}
	})
}
