package host

import (
	"bytes"
	"context"
	"strings"
	"sync/atomic"

	"github.com/hyperdapr/dapr/pkg/runtime/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/runtime/state"
)

// A reset runs hooks of the app, which use state. They belong to a stale instance, or to a new one that the reset has activated
// because the app has restarted. A stale instance is not activated again, so only a new one reads state when it is asked to
// activate. The writes of that activation are stored. All others are discarded, because a save of a field looks like any other,
// and the field may be stale, or have its default because only a method would load it.

// maxDiscarded limits the bytes of the discarded writes that an actor's hooks can read back.
const maxDiscarded = 4 << 20

// discardedOverhead is what a key of discardedWrites costs beside its name and value, in bytes.
const discardedOverhead = 64

// reset is a reset in progress.
type reset struct {
	state *fenced.State
	// activating is set during the request of Activating.
	activating atomic.Bool
	// isNew says that the app has had no instance before the reset. Host.mu guards it.
	isNew bool
}

func (r *reset) isActivatingNew() bool { return r.isNew && r.activating.Load() }

type resetKey struct{}

// Activating is for a Handler's Deactivate with the reason Stale, and takes its context. It calls request, which must make the app
// run nothing but the activation of an actor that it does not have. If the app reads the actor's state meanwhile, and has not
// written it before, its instance is new, and its writes during request are stored.
func Activating(ctx context.Context, request func()) {
	if r, ok := ctx.Value(resetKey{}).(*reset); ok {
		r.activating.Store(true)
		defer r.activating.Store(false)
	}
	request()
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

// noteRead learns from a read whether a reset has activated a new instance. It returns the key's value if a write of it was
// discarded. name is the turn that the read names, or "".
func (h *Host) noteRead(a Actor, name, key string) (value []byte, wasDiscarded bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := h.find(a)
	if m == nil || name != "" {
		return nil, false
	}
	if m.discarded != nil { // to store the later writes alone would leave a state that the app has never had
		value, wasDiscarded = m.discarded.values[key]
		return value, wasDiscarded
	}
	if r := m.reset; r != nil && r.activating.Load() {
		r.isNew = true
		r.state.Reset()
	}
	return nil, false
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
	if m.discarded == nil {
		m.discarded = &discardedWrites{values: make(map[string][]byte)}
	}
	m.discarded.add(operations)
	return true
}
