package admission

import (
	"context"
	"fmt"
	"sync"

	"github.com/hyperdapr/dapr/pkg/quantity"
)

// The requests that wait for anything but a component may take the sidecar's memory limit divided by heldDivisor, or
// maxHeld without a limit.
const (
	heldDivisor = 8
	maxHeld     = 256 << 20
)

// held counts the bytes of the requests that have called Hold.
type held struct {
	mu       sync.Mutex
	total    int64
	byTarget map[string]int64
}

// Hold reserves memory for the request of ctx while it waits for a target, such as "the actor Cart/1". It does not block.
// The caller calls release once, when the wait has ended. The only error is a *BusyError, which ends with the advice.
// Stored work is never refused, because its source limits it.
//
// A target may take only as much as is still free. So one that hangs gets about half of the budget, and leaves the rest
// to the others.
func Hold(ctx context.Context, target, advice string) (release func(), err error) {
	r := requestOf(ctx)
	if r == nil || r.load == nil {
		return func() {}, nil
	}
	budget := r.load.Budget(heldDivisor, maxHeld)
	r.mu.Lock()
	size := min(r.size, budget/4) // even the largest body can wait, and does not displace all others
	begun := r.begun
	r.mu.Unlock()

	h := &r.load.held
	h.mu.Lock()
	defer h.mu.Unlock()
	if fits := h.byTarget[target]+size <= budget-h.total; !fits && !begun {
		return nil, &BusyError{Reason: fmt.Sprintf("waiting requests take %s, of which %s wait for %s: %s",
			quantity.Format(h.total), quantity.Format(h.byTarget[target]), target, advice)}
	}
	h.add(target, size)
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.add(target, -size)
	}, nil
}

func (h *held) add(target string, size int64) {
	if h.byTarget == nil {
		h.byTarget = make(map[string]int64)
	}
	h.total += size
	h.byTarget[target] += size
	if h.byTarget[target] == 0 {
		delete(h.byTarget, target)
	}
}
