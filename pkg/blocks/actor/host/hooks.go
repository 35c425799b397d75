package host

import (
	"bytes"
	"context"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// A reset runs hooks of the app, which use state. They belong to a stale instance, or to a new one that the reset has activated
// because the app has restarted. A stale instance is not activated again, so only a new one waits for the sidecar when it is asked
// to activate. The writes of that activation are stored. All others are discarded, because a save of a field looks like any other,
// and the field may be stale, or have its default because only a method would load it.

// activationProof is how long the first call of an activation hook is delayed after the app has responded to a ping. If the app
// responds to the request of Activating meanwhile, the call has come from somewhere else, such as a background task of a stale instance.
const activationProof = 100 * time.Millisecond

// maxDiscarded limits the bytes of the discarded writes that an actor's hooks can read back.
const maxDiscarded = 4 << 20

// discardedOverhead is what a key of discardedWrites costs beside its name and value, in bytes.
const discardedOverhead = 64

// reset is a reset in progress.
type reset struct {
	state *fenced.State
	// activating is set during the request of Activating, and hasWaited if that request has waited for a call of the sidecar.
	activating, hasWaited atomic.Bool
	// hasCalled is set by NoteCall, and hasEchoed by NoteEcho.
	hasCalled, hasEchoed atomic.Bool
	// ping is the argument of Activating.
	ping atomic.Pointer[func()]
	// isNew says that the app has had no instance before the reset. Host.mu guards it.
	isNew bool
}

func (r *reset) isActivatingNew() bool { return r.isNew && r.activating.Load() }

type resetKey struct{}

// resetIn returns the reset to which the context of a Handler's Deactivate belongs. For another context, nothing is recorded.
func resetIn(ctx context.Context) *reset {
	if r, ok := ctx.Value(resetKey{}).(*reset); ok {
		return r
	}
	return new(reset)
}

// Activating is for a Handler's Deactivate with the reason Stale, and takes its context. It calls request, which must make the app
// run nothing but the activation of an actor that it does not have. It reports whether the app has run an activation hook, which
// shows in a call of the sidecar for which request has waited. The instance is new then, and its writes during request are stored.
// ping must wait for the app's response to an unrelated request, so that a busy app does not look like one that waits.
func Activating(ctx context.Context, request, ping func()) (hasRunHook bool) {
	r := resetIn(ctx)
	r.ping.Store(&ping)
	r.hasWaited.Store(false)
	r.activating.Store(true)
	request()
	r.activating.Store(false)
	return r.hasWaited.Load()
}

// HasCalled reports whether the app has used the actor's state, timers or reminders during the reset to which ctx belongs.
func HasCalled(ctx context.Context) bool { return resetIn(ctx).hasCalled.Load() }

// HasEchoed reports whether NoteEcho was called during the reset to which ctx belongs.
func HasEchoed(ctx context.Context) bool { return resetIn(ctx).hasEchoed.Load() }

// NoteEcho records a call that the app has made because a reset has asked the actor's instance for it.
func (h *Host) NoteEcho(a Actor) {
	if r := h.resetOf(a); r != nil {
		r.hasEchoed.Store(true)
	}
}

// NoteCall must precede each use of an actor's timers or reminders. It learns whether a reset has activated a new instance, for
// which it may block for a ping and activationProof.
func (h *Host) NoteCall(ctx context.Context, a Actor) {
	r := h.resetOf(a)
	if r == nil {
		return
	}
	r.hasCalled.Store(true)
	needsProof := r.activating.Load() && !r.hasWaited.Load()
	if !needsProof {
		return
	}
	ping := *r.ping.Load()
	ping()
	if !backoff.Sleep(ctx, activationProof) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	// After a discarded write, to store the later ones alone would leave a state that the app has never had.
	if r.activating.Load() && h.find(a).discarded == nil {
		r.hasWaited.Store(true)
		r.isNew = true
		r.state.Reset()
	}
}

// resetOf returns the running reset of an actor, or nil.
func (h *Host) resetOf(a Actor) *reset {
	h.mu.Lock()
	defer h.mu.Unlock()
	if m := h.find(a); m != nil {
		return m.reset
	}
	return nil
}

// discardedWrites has the values that the hooks of a stale instance believe to have stored. A deleted key has an empty one.
type discardedWrites struct {
	values map[string][]byte
	size   int
}

// add records operations. A key that does not fit into maxDiscarded is read from the store.
func (d *discardedWrites) add(operations []state.Operation) {
	for i := range operations {
		o := &operations[i]
		keySize := len(o.Key) + discardedOverhead
		if old, ok := d.values[o.Key]; ok {
			d.size -= keySize + len(old)
			delete(d.values, o.Key)
		}
		value := o.Value
		if o.Type == "delete" {
			value = nil
		}
		if size := d.size + keySize + len(value); size <= maxDiscarded {
			d.size, d.values[strings.Clone(o.Key)] = size, bytes.Clone(value)
		}
	}
}

// discardedValue returns the value of a key if a write of it was discarded.
func (h *Host) discardedValue(a Actor, key string) (value []byte, wasDiscarded bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if m := h.find(a); m != nil && m.discarded != nil {
		value, wasDiscarded = m.discarded.values[key]
	}
	return value, wasDiscarded
}

// stateOfNewInstance returns the state for the hooks of an instance that a running reset has activated, or else nil.
func (h *Host) stateOfNewInstance(a Actor, name string) *fenced.State {
	h.mu.Lock()
	defer h.mu.Unlock()
	if m := h.find(a); name == "" && m != nil && m.reset != nil && m.reset.isNew {
		return m.reset.state
	}
	return nil
}

// discard reports whether a transaction may come from the hooks of a stale or unused instance, and then keeps it for their reads. It must
// not be stored. It must not fail either, because the JavaScript SDK crashes if a deactivation fails.
func (h *Host) discard(a Actor, name string, operations []state.Operation) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := h.find(a)
	if m == nil || name != "" {
		return false
	}
	isStale := m.state != nil && m.state.Freshness() == fenced.Stale
	isLeaving := isStale && !m.instance.toldToDeactivate.IsZero()
	isBeingReset := m.reset != nil && !m.reset.isActivatingNew()
	if !isLeaving && !isBeingReset {
		return false
	}
	m.discard(operations)
	return true
}

// discardLost is discard for a transaction that the store has refused, because the actor may have another host. It reports
// whether the transaction comes from the deactivation hook. The save of an aborted turn must fail, so that the turn does not go
// on as if it had succeeded.
func (h *Host) discardLost(a Actor, name string, operations []state.Operation) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := h.find(a)
	if name != "" || !m.runsOnlyDeactivation() {
		return false
	}
	if m.discarded == nil {
		h.o.Log.Warn("the writes of a deactivation hook are discarded, because another replica may have the actor: save state in the actor's methods",
			"actor", a.String())
	}
	m.discard(operations)
	return true
}

// isDeactivating reports whether a call with the name of a turn, or "", comes from an actor's deactivation hook.
func (h *Host) isDeactivating(a Actor, name string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return name == "" && h.find(a).runsOnlyDeactivation()
}

// runsOnlyDeactivation reports whether the app was told to deactivate the actor, and runs no aborted turn of it. m may be nil.
func (m *mailbox) runsOnlyDeactivation() bool {
	return m != nil && m.active && !m.instance.toldToDeactivate.IsZero() && !m.instance.hasOverrun()
}

func (m *mailbox) discard(operations []state.Operation) {
	if m.discarded == nil {
		m.discarded = &discardedWrites{values: make(map[string][]byte)}
	}
	m.discarded.add(operations)
}
