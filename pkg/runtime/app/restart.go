package app

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc/connectivity"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// RestartCheck says how a channel looks for restarts of an HTTP app that gets no calls. A gRPC app needs no check,
// because its connection stays open until the app ends.
type RestartCheck string

// Each check includes the ones before it.
const (
	// CheckCalls notices a restart only if a call or a health check finds the port closed.
	CheckCalls RestartCheck = "calls"
	// CheckPort also probes the port with connections that send nothing.
	CheckPort RestartCheck = "port"
	// CheckPeriodically also assumes a restart at regular intervals. Some proxies hide a restart from every probe.
	CheckPeriodically RestartCheck = "periodic"
)

const (
	// probeInterval is the longest pause between two probes of the port. A server that takes as long to close the probe's
	// connection counts as restarted, so the probes notice every restart that takes twice this time.
	probeInterval = 250 * time.Millisecond
	// probeTimeout limits one probe. It is long, because the probes of an app at a breakpoint fill its listen queue.
	probeTimeout = time.Minute
	// recheckInterval is the interval of CheckPeriodically.
	recheckInterval = 10 * time.Second
)

// ParseRestartCheck returns the check with this name.
func ParseRestartCheck(name string) (RestartCheck, error) {
	switch check := RestartCheck(name); check {
	case CheckCalls, CheckPort, CheckPeriodically:
		return check, nil
	}
	return "", fmt.Errorf("%q is not one of %s, %s and %s", name, CheckCalls, CheckPort, CheckPeriodically)
}

// Restarted returns a channel that is closed at the next sign that the app has restarted. The sign may be a false alarm,
// and the new process may not listen yet.
func (c *Channel) Restarted() <-chan struct{} { return c.restart.wait() }

// NoteRestart closes the channel of Restarted and makes Watch probe the port, for a caller that has seen a sign of a restart.
func (c *Channel) NoteRestart() {
	c.signalRestart()
	goroutine.Wake(c.port.suspect)
}

func (c *Channel) signalRestart() {
	c.restarts.Add(1)
	c.assumeRestart()
}

// assumeRestart has the app asked again what it handles.
func (c *Channel) assumeRestart() {
	c.protocol.confirmed.Store(false)
	c.restart.fire()
}

// WatchRestarts looks for the restarts that no call notices. It returns when ctx has ended, or at once if the check leaves
// nothing to do. An app behind Options.Dial is not probed.
func (c *Channel) WatchRestarts(ctx context.Context, check RestartCheck) {
	if c.grpc != nil {
		c.watchConnection(ctx)
		return
	}
	var group sync.WaitGroup
	defer group.Wait()
	if check == CheckPeriodically {
		group.Go(func() {
			for backoff.Sleep(ctx, recheckInterval) {
				c.assumeRestart()
			}
		})
	}
	// A server with TLS would log each connection that does not begin a handshake.
	probes := (check == CheckPort || check == CheckPeriodically) && !c.options.Protocol.secure() && c.options.Dial == nil
	for probes && backoff.Sleep(ctx, backoff.Aligned(probeInterval)) {
		if c.restart.awaited() && c.wasAway(ctx) {
			c.NoteRestart()
		}
	}
}

// watchConnection notes a restart whenever the first connection to a gRPC app ends.
func (c *Channel) watchConnection(ctx context.Context) {
	conn := c.grpc.firstConn()
	hasResponded := c.protocol.confirmed.Load()
	state := conn.GetState()
	if hasResponded && state != connectivity.Ready { // the connection has ended before this function began
		c.NoteRestart()
	}
	for ; conn.WaitForStateChange(ctx, state); state = conn.GetState() {
		if state == connectivity.Ready {
			c.NoteRestart()
		}
	}
}

// wasAway reports whether the app's port is closed or has kept a connection waiting, or its host is gone.
func (c *Channel) wasAway(ctx context.Context) bool {
	err := c.probe(ctx, closesPromptly)
	return isRefused(err) || isUnknownHost(err) || errors.Is(err, errKeptWaiting)
}
