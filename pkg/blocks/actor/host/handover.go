package host

import (
	"context"
	"crypto/rand"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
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
// delays it only briefly. Only the predecessor limits a running turn, by Settings.DrainTimeout.

// handoverType is the actor type in the messages of a handover. No sidecar hosts it, so one that does not know these
// messages refuses them. Its actors are then deactivated within the round.
const handoverType = reservedactor.HandoverType

// The methods of handoverType.
var (
	// These go to the successor. Their actor id names the handover, and their data is the predecessor's address.
	// beginMethod begins or renews a handover. Its response is renewed if the successor already knows the handover.
	beginMethod, endMethod = capability.Handover.Name, "end"
	// releaseMethod goes to the predecessor. Its data is the type, and its actor id that of the actor to deactivate.
	// With repeatsHeader, the response may be running.
	releaseMethod = "release"
	// runsMethod has the same form, and comes from the sidecar of a caller, or from a successor. Its response is running
	// while a turn of the actor runs.
	runsMethod = capability.RunningTurns.Name
)

// The responses of the methods.
const renewed, running = "renewed", "running"

// repeatsHeader says that a successor repeats releaseMethod after the response running. An older one lacks it, and
// activates the actor after releasePatience in any case.
const repeatsHeader = "Dapr-Handover-Repeats"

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
	placement, ok := h.o.Placement.(Mover)
	began := time.Now()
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
		endings = h.cutForRound(endings, time.Since(began))
		if len(endings) > 0 && endRush == nil {
			endRush = h.rush()
		}
	}
	if endRush != nil {
		endRush()
	}
	return endings
}

// cutForRound aborts the turns for which a round has waited too long, and returns the other deactivations.
func (h *Host) cutForRound(endings []*ending, waited time.Duration) []*ending {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(endings, func(e *ending) bool {
		if e.ended() || len(e.in.running) == 0 || waited < e.in.of.settings.RoundTimeout {
			return false
		}
		h.o.Log.Warn("a turn is aborted, because placement cannot wait longer, and the actor's next host takes no part in a handover", "actor", e.in.actor().String())
		h.disown(e)
		return true
	})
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
	h.mu.Lock()
	defer h.mu.Unlock()
	var s *successor
	// Nobody else activates an actor that has no host or comes back. A later round calls Moved for it again.
	if next != (placementclient.Host{}) && next != self {
		if s = h.successorAt(ctx, self, next); s == nil {
			return false
		}
	}
	for _, e := range endings {
		e.disowned = e.mayHaveSuccessor()
		e.successors = nil
		if s != nil {
			h.addSuccessor(e, s)
		}
	}
	return true
}

// handToAll makes all other hosts of the actors' types consult this sidecar. It is for a planned shutdown of placement,
// whose successor may give the actors to any of them before this sidecar has reconnected. If one does not agree, the
// turn goes on, but only the store fences it.
func (h *Host) handToAll(ctx context.Context, endings []*ending) {
	placement, ok := h.o.Placement.(Mover)
	if !ok || len(endings) == 0 {
		return
	}
	self, _ := placement.Move(endings[0].in.of.name, endings[0].in.id)
	byHost := make(map[placementclient.Host][]*ending)
	for _, e := range endings {
		for _, other := range placement.FormerHosts(e.in.of.name) {
			if !other.Local {
				byHost[other] = append(byHost[other], e)
			}
		}
	}
	var calls sync.WaitGroup
	for other, moving := range byHost {
		calls.Go(func() {
			h.mu.Lock()
			defer h.mu.Unlock()
			s := h.successorAt(ctx, self, other)
			for _, e := range moving {
				if s == nil {
					e.disowned = true
				} else {
					h.addSuccessor(e, s)
				}
			}
		})
	}
	calls.Wait()
}

// addSuccessor keeps the handover going until a deactivation has ended.
func (h *Host) addSuccessor(e *ending, s *successor) {
	if !e.ended() {
		e.successors = append(e.successors, s)
		h.handover.left[e] = struct{}{}
	}
}

// successorAt makes a sidecar a successor, unless it is one. It returns nil if that fails, and releases the lock during
// the request.
func (h *Host) successorAt(ctx context.Context, self, next placementclient.Host) *successor {
	if s := h.handover.successors[next]; s.hasLease() {
		return s
	}
	if next.AppID != self.AppID { // it would refuse
		return nil
	}
	s := &successor{at: next, id: rand.Text(), from: self.Address, until: time.Now().Add(handoverLease - handoverBeat)}
	h.mu.Unlock()
	_, err := h.tell(ctx, s, beginMethod)
	h.mu.Lock()
	if err != nil || h.cleanup.closed {
		h.o.Log.Debug("another host takes no part in the handover of actors", "host", next.Address, "error", err)
		return nil
	}
	if h.handover.over == nil {
		h.handover = handover{
			left: make(map[*ending]struct{}), successors: make(map[placementclient.Host]*successor), over: make(chan struct{}),
		}
	}
	h.handover.successors[next] = s
	over := h.handover.over
	h.working.Go(func() { h.renew(s, over) })
	return s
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
		h.abandonStalled()
		h.endHandoverIfDone()
		h.mu.Unlock()
	}
}

// abandonStalled takes the deactivations out of the handover while the app has stopped responding to them: each first
// call of an actor would wait for that in vain. Running turns keep their time.
func (h *Host) abandonStalled() {
	if time.Since(h.cleanup.lastMoved) < stallTimeout {
		return
	}
	stalled := 0
	for e := range h.handover.left {
		if len(e.in.running) == 0 && time.Since(e.due) >= stallTimeout {
			h.disown(e)
			stalled++
		}
	}
	if stalled > 0 {
		h.o.Log.Warn("other replicas no longer wait for the actors that have moved, because the app has ended no deactivation for "+stallTimeout.String(), "actors", stalled)
	}
}

// handedOver records that no successor has to wait for a deactivation any longer.
func (h *Host) handedOver(e *ending) {
	if _, ok := h.handover.left[e]; ok {
		delete(h.handover.left, e)
		h.endHandoverIfDone()
	}
}

func (h *Host) endHandoverIfDone() {
	if o := &h.handover; o.over != nil && len(o.left) == 0 {
		close(o.over)
		*o = handover{}
	}
}

func (h *Host) tell(ctx context.Context, s *successor, method string) (*app.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, handoverBeat)
	defer cancel()
	return h.callHandover(ctx, s.at, s.id, method, s.from)
}

func (h *Host) callHandover(ctx context.Context, to placementclient.Host, id, method, data string) (*app.Response, error) {
	header := http.Header{callerHeader: h.caller, callerNamespaceHeader: h.callerNamespace, repeatsHeader: {"true"}}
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

// releaseActor serves a successor's request. Its response is empty when an actor is deactivated here, or may be activated
// all the same. A successor that repeats its request gets the response running if it has waited for a turn.
func (h *Host) releaseActor(ctx context.Context, a Actor, repeats bool) (response string, _ error) {
	h.mu.Lock()
	m := h.find(a)
	if m == nil || m.ending == nil {
		h.mu.Unlock()
		return "", nil
	}
	e, waitsForTurn := m.ending, len(m.running) > 0 && !m.ending.drained
	h.hurry(e)
	h.mu.Unlock()
	timeout := time.NewTimer(releasePatience)
	defer timeout.Stop()
	select {
	case <-e.done:
	case <-e.abandoned:
	case <-timeout.C:
		if waitsForTurn && repeats {
			return running, nil
		}
		h.o.Log.Warn("another replica no longer waits for an actor, because its deactivation has not ended within "+releasePatience.String(), "actor", a.String())
		h.mu.Lock()
		defer h.mu.Unlock()
		h.disown(e)
	case <-ctx.Done():
		return "", ctx.Err()
	}
	return "", nil
}
