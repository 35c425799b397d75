// Package placementclient is a sidecar's connection to placement. It reports the actor types
// that the sidecar hosts, and says which host an actor lives on.
//
// With our placement it holds a lease, so that it stops serving before its actors are given
// away, also if the process is paused or cut off; see pkg/protocol/placementapi. With Dapr's
// placement it serves for as long as its stream is open.
package placementclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient/selfcheck"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

var (
	// ErrNoPlacement means that the sidecar has no valid tables. The error that wraps it says why.
	ErrNoPlacement = errors.New("this sidecar has no actor tables from placement")
	// ErrShutDown means that placement was asked to stop, as in an upgrade. Errors wrap it beside ErrNoPlacement, until
	// there are tables again.
	ErrShutDown = errors.New("placement has shut down")
	// ErrNoHost means that no sidecar of the namespace hosts an actor type.
	ErrNoHost = errors.New("no sidecar hosts the actor type")
	// ErrMoving means that an actor was still moving to another host when the wait ended.
	ErrMoving = errors.New("the actor is moving to another host")
)

// defaultTimeout is the default of Options.Timeout.
const defaultTimeout = 30 * time.Second

// Host is a sidecar that hosts actors.
type Host struct {
	// Address is HOST:PORT of its internal gRPC server.
	Address string
	AppID   string
	// Local is set if it is this sidecar.
	Local bool
}

// Options configure a Client. Dial, Namespace and AppID are required, and Address for a
// sidecar that hosts actors.
//
// Run calls the callbacks one at a time. They may call SetTypes and the methods that do not wait.
type Options struct {
	// Dial returns a new connection, which the client closes. Each call should choose the next
	// replica: only the leader accepts a stream.
	Dial func(ctx context.Context) (*grpc.ClientConn, error)

	Namespace, AppID string
	// Address is HOST:PORT at which other sidecars reach this one.
	Address string

	// Timeout limits a round of placement, and each wait in Lookup. The default is 30 s.
	Timeout time.Duration

	// Moved is called when tables change, before any other host may serve the actors that this
	// one loses. It must end the turns of the active actors for which moved is true, and
	// deactivate them, or have their next hosts wait for that; see Client.Move. Owns is false for
	// them already. When ctx ends, Moved must cancel the turns that still run and return promptly,
	// but if the cause wraps ErrShutDown, it may leave them to the next call of Moved or Lost.
	Moved func(ctx context.Context, moved func(actorType, id string) bool)
	// Lost is called when the sidecar has lost its tables, also at the end of Run. Other hosts
	// may get its actors at any moment, so Lost must cancel all turns and deactivate all actors.
	// If Serving wraps ErrShutDown, it may instead have FormerHosts wait for the running turns.
	// The client reconnects when Lost has returned.
	Lost func(reason error)
	// Changed is called when the result of Serving, Ready or Connected may have changed, except
	// by a call of SetTypes. It must not block. With a Checker, it can run beside any callback.
	Changed func()

	// Checker tells placement what this sidecar cannot reach. If it is nil, the sidecar keeps
	// its actors when it is cut off from anything but placement.
	Checker *selfcheck.Checker

	// Log and Metrics may be nil.
	Log     *slog.Logger
	Metrics prometheus.Registerer
}

// Client follows placement's tables. It is safe for concurrent use. It opens no connection
// before Connect, Lookup, WaitReady, or SetTypes with a type.
type Client struct {
	o       Options
	metrics metrics
	start   time.Time // of the clock in heartbeats

	want     sync.Once
	wanted   chan struct{} // closed by Connect
	newTypes chan struct{} // tells the stream to report again

	mu   sync.Mutex // serializes changes of view
	view atomic.Pointer[view]

	// Only Run uses the following fields.

	returning      bool      // the client has had tables before
	warned         bool      // the current outage has been logged
	searchingSince time.Time // the end of the last stream that had tables
}

// New returns a client that works while Run runs.
func New(o Options) *Client {
	o.Timeout = cmp.Or(o.Timeout, defaultTimeout)
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	c := &Client{o: o, start: time.Now(), wanted: make(chan struct{}), newTypes: make(chan struct{}, 1)}
	c.view.Store(&view{reason: errors.New("it has not connected yet"), replaced: make(chan struct{})})
	c.metrics = newMetrics(o.Metrics, c.outageSeconds)
	return c
}

// Connect makes Run connect, also if the sidecar hosts no actors. It does not wait. Call
// SetTypes first, which saves placement a round.
func (c *Client) Connect() { c.want.Do(func() { close(c.wanted) }) }

// SetTypes replaces the actor types that this sidecar hosts. It does not wait. The actors of
// a removed type stay here until Moved names them. After Leave it has no effect.
func (c *Client) SetTypes(types []string) {
	types = slices.Compact(slices.Sorted(slices.Values(types)))
	c.change(func(v *view) {
		if !v.leaving {
			v.types = types
		}
	})
	goroutine.Wake(c.newTypes)
	if len(types) > 0 {
		c.Connect()
	}
}

// Lookup returns the host of an actor. It waits while this actor moves, while there are no
// tables, and while a type of SetTypes is not in them yet. When ctx or Options.Timeout ends the
// wait, the error wraps ErrMoving or ErrNoPlacement, and the error of the context. For a type
// without hosts it wraps ErrNoHost.
func (c *Client) Lookup(ctx context.Context, actorType, id string) (Host, error) {
	host, err := c.find(c.view.Load(), actorType, id)
	if err == nil || errors.Is(err, ErrNoHost) {
		return host, err
	}
	c.Connect()
	release, refusal := admission.Hold(ctx, "placement", "check the placement service")
	if refusal != nil {
		return Host{}, fmt.Errorf("%w: %w", err, refusal)
	}
	defer release()
	ctx, cancel := context.WithTimeout(ctx, c.o.Timeout)
	defer cancel()
	if ended := c.wait(ctx, func(v *view) bool {
		host, err = c.find(v, actorType, id)
		return err == nil || errors.Is(err, ErrNoHost)
	}); ended != nil {
		return Host{}, fmt.Errorf("%w: %w", err, ended)
	}
	return host, err
}

// Owns reports whether this sidecar may begin a turn of an actor. It does not wait. The result of
// Lookup can be outdated when it arrives, so a host records an activation first and then calls
// Owns: if that returns true, a later Moved or Lost finds the activation.
//
// A turn that is being drained may go on while Serving returns nil, although Owns is false.
func (c *Client) Owns(actorType, id string) bool {
	host, err := c.find(c.view.Load(), actorType, id)
	return err == nil && host.Local
}

// Move returns this sidecar, and the host of an actor in the newest tables, which may not be valid
// yet. next is zero if there is none. It does not wait, and does not set Local.
func (c *Client) Move(actorType, id string) (self, next Host) {
	if tables := c.view.Load().tables; len(tables) > 0 {
		next = tables[len(tables)-1][actorType].owner(id)
	}
	return c.self(), next
}

// Serving returns nil while the sidecar has valid tables, and otherwise an error that wraps
// ErrNoPlacement. It reads the clock, so it is right at once after a pause of the process.
func (c *Client) Serving() error { return c.view.Load().valid() }

// Connected reports whether placement has accepted the current stream. During a change of the
// leader, a sidecar serves without being connected.
func (c *Client) Connected() bool { return c.view.Load().connected }

// Ready reports whether the sidecar serves, and the tables list it for all its types.
func (c *Client) Ready() bool { return c.ready(c.view.Load()) }

// WaitReady connects and waits until Ready is true. It fails only when ctx ends.
func (c *Client) WaitReady(ctx context.Context) error {
	c.Connect()
	return c.wait(ctx, c.ready)
}

// Leave hands this sidecar's actors to other hosts, permanently. It returns when Moved or Lost has
// been called for all of them, and the other sidecars send no more calls here. Lookup works
// until Run ends. Leave fails only when ctx ends.
func (c *Client) Leave(ctx context.Context) error {
	c.change(func(v *view) { v.types, v.leaving = nil, true })
	c.SetTypes(nil)
	if err := c.wait(ctx, func(v *view) bool { return !v.losing && !v.lists(c.self()) }); err != nil {
		return fmt.Errorf("hand over the actors: %w", err)
	}
	return nil
}

func (c *Client) self() Host { return Host{Address: c.o.Address, AppID: c.o.AppID} }

func (c *Client) find(v *view, actorType, id string) (Host, error) {
	if err := v.valid(); err != nil {
		return Host{}, err
	}
	host, stable := v.owner(actorType, id)
	switch {
	case !stable:
		return Host{}, ErrMoving
	case host != Host{}:
		host.Local = host == c.self()
		return host, nil
	case slices.Contains(v.types, actorType):
		return Host{}, fmt.Errorf("%w: placement has not confirmed its type %q yet", ErrNoPlacement, actorType)
	default:
		return Host{}, fmt.Errorf("%w %q in namespace %q", ErrNoHost, actorType, c.o.Namespace)
	}
}

func (c *Client) ready(v *view) bool {
	return v.valid() == nil && !slices.ContainsFunc(v.types, func(t string) bool { return !v.tables[0][t].has(c.self()) })
}

// wait returns when done is true for the current view.
func (c *Client) wait(ctx context.Context, done func(*view) bool) error {
	for {
		v := c.view.Load()
		if done(v) {
			return nil
		}
		select {
		case <-v.replaced:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// change replaces the view by an edited copy.
func (c *Client) change(edit func(*view)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.view.Load()
	v := *old
	v.replaced = make(chan struct{})
	edit(&v)
	c.view.Store(&v)
	close(old.replaced)
}
