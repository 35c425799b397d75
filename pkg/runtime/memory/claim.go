package memory

import (
	"context"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/memory/budget"
)

// Claim is what one request has of a Pool. It is safe for concurrent use.
type Claim struct {
	// Pool may be nil.
	Pool *Pool

	mu sync.Mutex
	// size is the request's bytes for the share Calls. reserved are those that have waited for the share Requests.
	size, reserved int64
	// held bytes count for the target heldFor until Close.
	held           int64
	heldFor        string
	body, response *budget.Permit // each may be nil
	// expected are the bytes that the request has passed to Pool.expect.
	expected int64
	closed   bool
}

// Add records that the request keeps so many more bytes in memory, without a reservation.
func (c *Claim) Add(bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.size += bytes
}

// Hold counts the request's bytes for a target until release is called, whether or not they fit.
func (c *Claim) Hold(target string) (release func(), fits bool) {
	c.mu.Lock()
	size := c.size
	c.mu.Unlock()
	return func() { c.Pool.Count(target, -size) }, c.Pool.Count(target, size)
}

// HoldUntilClose is Hold for the rest of the request. Only its first call counts. The body must be decoded by then.
func (c *Claim) HoldUntilClose(target string) (fits bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held > 0 || c.closed {
		return true
	}
	c.endExpectation()
	c.held = c.size
	c.heldFor = target
	return c.Pool.Count(target, c.held)
}

// HoldAfter counts all bytes of the request for a target from the end of ctx until release is called.
func (c *Claim) HoldAfter(ctx context.Context, target string) (release func()) {
	c.mu.Lock()
	size := c.size + c.reserved
	c.mu.Unlock()
	stop := context.AfterFunc(ctx, func() { c.Pool.Count(target, size) })
	return func() {
		if wasAdded := !stop(); wasAdded {
			c.Pool.Count(target, -size)
		}
	}
}

// Receive waits for so many bytes of the share Requests or Responses, and then calls read, which returns how many have
// arrived. It reports false if ctx ends first, or if memory is scarce after the patience. Each kind of request may always
// have one body or response, whatever its size.
func (c *Claim) Receive(ctx context.Context, share Share, kind string, bytes int64, patience time.Duration, read func() int64) bool {
	if c.Pool == nil {
		read()
		return true
	}
	c.TakeResponse().Release() // an earlier attempt's, for which the request would wait in vain
	class := budget.Class{Name: kind}
	reservation, expected := c.Pool.await(ctx, share, class, bytes, patience)
	if reservation == nil && expected == 0 {
		return false
	}
	defer reservation.Release()
	defer func() { c.Pool.expect(-expected) }()
	bytes = read()

	c.mu.Lock()
	defer c.mu.Unlock()
	permit := &c.response
	if share == Requests {
		permit = &c.body
		c.reserved = bytes
	}
	switch {
	case c.closed || bytes == 0:
	case reservation == nil:
		furtherCopies := min(expected, bytes*(shares[share].copies-1))
		c.expected += furtherCopies
		expected -= furtherCopies
	default:
		(*permit).Release()
		*permit = c.Pool.budgets[share].Take(class, bytes)
	}
	return true
}

// endExpectation leaves the request's copies to the measurements. The caller holds c.mu.
func (c *Claim) endExpectation() {
	if c.expected > 0 {
		c.Pool.expect(-c.expected)
		c.expected = 0
	}
}

// TakeResponse returns the permit for the memory of the response, or nil. The caller must release it.
func (c *Claim) TakeResponse() *budget.Permit {
	c.mu.Lock()
	defer c.mu.Unlock()
	permit := c.response
	c.response = nil
	return permit
}

// Close frees the request's memory. It is idempotent.
func (c *Claim) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed && c.held > 0 {
		c.Pool.Count(c.heldFor, -c.held)
	}
	c.closed = true
	c.endExpectation()
	c.body.Release()
	c.response.Release()
}
