package host

import (
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/actor/internal/placementext"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

// A round of placement cannot wait for an unbounded number of deactivations. Nor can it wait for a running turn, which
// may call an actor that moves too: that call waits for the end of the round. So a host that has deactivations left
// tells the actors' next hosts, its successors, to consult it before they activate an actor. Then it lets the round
// end, deactivates the rest in the background, and starts with those that a successor requests. predecessor.go has the
// successor's side.
//
// A successor consults its predecessor only for as long as the handover is renewed, so that a host which is killed
// delays it only briefly.

// handoverType is the actor type in the messages of a handover. No sidecar hosts it, so one that does not know these
// messages refuses them. Its actors are then deactivated within the round.
const handoverType = reservedactor.HandoverType

// The methods of handoverType.
var (
	// These go to the successor. Their actor id names the handover, and their data is the predecessor's address.
	// beginMethod begins or renews a handover. Its response is renewed if the successor already knows the handover.
	beginMethod, endMethod = capability.Handover.Name, "end"
	// releaseMethod goes to the predecessor. Its data is the type, and its actor id that of the actor to deactivate.
	releaseMethod = "release"
	// runsMethod has the same form, and comes from the sidecar of a caller. Its response is running while a turn of the
	// actor runs.
	runsMethod = capability.RunningTurns.Name
)

// The responses of beginMethod and runsMethod.
const renewed, running = "renewed", "running"

const (
	// handoverAfter is how long a round waits for deactivations before they are handed over.
	handoverAfter = 250 * time.Millisecond
	// handoverLease is how long a successor consults its predecessor after a renewal. The predecessor assumes a lease that
	// is shorter by handoverBeat.
	handoverLease = 4 * time.Second
	// handoverBeat is the time between two renewals, and the timeout of each message to a successor.
	handoverBeat = time.Second
)

// handover has the deactivations for which no round waits. Host.mu guards it.
type handover struct {
	left       map[*ending]struct{}
	successors map[placementclient.Host]*successor
	// drained is when the last running turn is cut off, or else when the handover began.
	drained time.Time
	// over is closed when no deactivation is left.
	over chan struct{}
}

// successor is a sidecar that consults this one before it activates an actor.
type successor struct {
	at placementclient.Host
	// id names the handover, and from is the address of this sidecar.
	id, from string
	// until is the time up to which the successor is certain to consult this sidecar, and has done so without a gap.
	// Host.mu guards it.
	until time.Time
}

func (s *successor) hasLease() bool { return s != nil && time.Now().Before(s.until) }

// handOver returns when the deactivations have ended or their next hosts have agreed to wait for them, or when ctx
// ends. It returns those for which neither is true.
func (h *Host) handOver(ctx context.Context, endings []*ending) []*ending {
	placement, ok := h.o.Placement.(placementext.Mover)
	var endRush func()
	for ok && ctx.Err() == nil {
		if endings = unfinished(ctx, endings, handoverAfter); len(endings) == 0 {
			break
		}
		var self placementclient.Host
		byHost := make(map[placementclient.Host][]*ending)
		for _, e := range endings {
			var next placementclient.Host
			self, next = placement.Move(e.in.of.name, e.in.id)
			byHost[next] = append(byHost[next], e)
		}
		var calls sync.WaitGroup
		var mu sync.Mutex
		endings = nil
		for next, moving := range byHost {
			calls.Go(func() {
				if !h.handTo(ctx, self, next, moving) {
					mu.Lock()
					defer mu.Unlock()
					endings = append(endings, moving...)
				}
			})
		}
		calls.Wait()
		if len(endings) > 0 && endRush == nil {
			endRush = h.rush()
		}
	}
	if endRush != nil {
		endRush()
	}
	return endings
}

// unfinished waits for deactivations up to a time, and returns those that have not ended.
func unfinished(ctx context.Context, all []*ending, wait time.Duration) []*ending {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	return slices.DeleteFunc(all, func(e *ending) bool {
		select {
		case <-e.done:
		case <-ctx.Done():
		}
		return e.ended()
	})
}

// handTo makes a sidecar consult this one before it activates the actors that move to it. It reports false if the round
// must still wait for them.
func (h *Host) handTo(ctx context.Context, self, next placementclient.Host, endings []*ending) (agreed bool) {
	// Nobody else activates an actor that has no host or comes back. A later round calls Moved for it again.
	if next == (placementclient.Host{}) || next == self {
		return true
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.handover.successors[next].hasLease() && !h.beginHandover(ctx, self, next) {
		return false
	}
	o := &h.handover
	for _, e := range endings {
		if e.ended() {
			continue
		}
		e.disowned = e.mayHaveSuccessor()
		e.successor = o.successors[next]
		o.left[e] = struct{}{}
		if cut := time.Now().Add(e.in.of.settings.DrainTimeout); len(e.in.running) > 0 && cut.After(o.drained) {
			o.drained = cut
		}
	}
	return true
}

// beginHandover reports whether a sidecar has become a successor. It releases the lock during the request.
func (h *Host) beginHandover(ctx context.Context, self, next placementclient.Host) bool {
	if next.AppID != self.AppID { // it would refuse
		return false
	}
	s := &successor{at: next, id: rand.Text(), from: self.Address, until: time.Now().Add(handoverLease - handoverBeat)}
	h.mu.Unlock()
	_, err := h.tell(ctx, s, beginMethod)
	h.mu.Lock()
	if err != nil || h.cleanup.closed {
		h.o.Log.Debug("the round of placement waits for the deactivations, because the next host cannot ask for them", "host", next.Address, "error", err)
		return false
	}
	if h.handover.over == nil {
		h.handover = handover{
			left: make(map[*ending]struct{}), successors: make(map[placementclient.Host]*successor), drained: time.Now(), over: make(chan struct{}),
		}
	}
	h.handover.successors[next] = s
	over := h.handover.over
	h.working.Go(func() { h.renew(s, over) })
	return true
}

// renew renews a successor's lease until the handover is over. A successor that has restarted or was cut off waits
// again for the actors that are left, but it may have activated some of them.
func (h *Host) renew(s *successor, over <-chan struct{}) {
	beat := time.NewTicker(handoverBeat)
	defer beat.Stop()
	for {
		select {
		case <-over:
			_, _ = h.tell(context.WithoutCancel(h.background), s, endMethod) // or else its lease ends
			return
		case <-h.background.Done():
			return
		case <-beat.C:
		}
		sent := time.Now()
		resp, err := h.tell(h.background, s, beginMethod)
		h.mu.Lock()
		switch {
		case err != nil: // the next renewal may still be in time
		case s.hasLease() && string(resp.Data) == renewed:
			s.until = sent.Add(handoverLease - handoverBeat)
		default:
			s.until = time.Time{}
		}
		h.checkHandover()
		h.mu.Unlock()
	}
}

// checkHandover ends a handover that has nothing left, or whose app has stopped responding: each first call of an
// actor would wait for that in vain.
func (h *Host) checkHandover() {
	o := &h.handover
	if o.over == nil {
		return
	}
	stalled := min(time.Since(o.drained), time.Since(h.cleanup.lastMoved)) >= stallTimeout
	if len(o.left) > 0 && !stalled {
		return
	}
	if len(o.left) > 0 {
		h.o.Log.Warn("other replicas no longer wait for the actors that have moved, because the app has ended no deactivation for "+stallTimeout.String(), "actors", len(o.left))
	}
	for e := range o.left {
		e.disowned = true
	}
	close(o.over)
	*o = handover{}
}

// handedOver records that no successor has to wait for a deactivation any longer.
func (h *Host) handedOver(e *ending) {
	if _, ok := h.handover.left[e]; !ok {
		return
	}
	if delete(h.handover.left, e); len(h.handover.left) == 0 {
		h.checkHandover()
	}
}

func (h *Host) tell(ctx context.Context, s *successor, method string) (*app.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, handoverBeat)
	defer cancel()
	return h.callHandover(ctx, s.at, s.id, method, s.from)
}

func (h *Host) callHandover(ctx context.Context, to placementclient.Host, id, method, data string) (*app.Response, error) {
	header := http.Header{callerHeader: h.caller, callerNamespaceHeader: h.callerNamespace}
	return h.send(ctx, to, &Call{Actor: Actor{Type: handoverType, ID: id}, Request: &app.Request{Path: method, Header: header, Data: []byte(data)}})
}

// drains reports whether a sidecar confirms that it runs a turn of an actor.
func (h *Host) drains(ctx context.Context, at placementclient.Host, a Actor) bool {
	resp, err := h.callHandover(ctx, at, a.ID, runsMethod, a.Type)
	return err == nil && string(resp.Data) == running
}

// turnState is the response to runsMethod.
func (h *Host) turnState(a Actor) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if m := h.find(a); m != nil && len(m.running) > 0 {
		return running
	}
	return ""
}

// releaseActor serves a successor's request: it returns when an actor is deactivated here, or may be activated all the
// same.
func (h *Host) releaseActor(ctx context.Context, a Actor) error {
	h.mu.Lock()
	var e *ending
	if m := h.find(a); m != nil && m.ending != nil {
		e = m.ending
		h.hurry(e)
	}
	h.mu.Unlock()
	if e == nil {
		return nil
	}
	timeout := time.NewTimer(releasePatience)
	defer timeout.Stop()
	select {
	case <-e.done:
	case <-timeout.C:
		h.mu.Lock()
		defer h.mu.Unlock()
		h.disown(e)
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}
