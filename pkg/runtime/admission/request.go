package admission

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/hyperdapr/dapr/pkg/runtime/memory"
)

// RequestOverhead is about how many bytes a request takes without its body, so that a limit in bytes also limits the
// number of requests.
const RequestOverhead = 16 << 10

// Request is the context of one request to the API. Either all its calls of components are refused or none is, so a
// refused request has had no effect, even if it consists of many calls.
type Request struct {
	context.Context //nolint:containedctx // it is a context

	// Memory counts the request's bytes.
	Memory memory.Claim

	load *Load
	// slot is what Queue.Check keeps for the next call of the first queue, or nil.
	slot atomic.Pointer[Slot]

	mu      sync.Mutex
	begun   bool
	first   *Queue // the queue that has admitted the request's first call
	refusal *BusyError
	ended   bool
	// timedOut says that a call has run out of time in a queue, and overloaded that their server was working.
	timedOut, overloaded bool
}

type requestKey struct{}

// NewRequest returns the context for the handler of a request. The server calls End or Close when the handler has returned.
func (l *Load) NewRequest(ctx context.Context) *Request {
	r := &Request{Context: ctx, load: l, Memory: memory.Claim{Pool: l.Memory()}}
	r.Memory.Add(RequestOverhead)
	return r
}

// Value implements context.Context.
func (r *Request) Value(key any) any {
	if key == (requestKey{}) {
		return r
	}
	return r.Context.Value(key)
}

// Close frees the request's memory. Afterwards, calls with this context count as stored work. Close is idempotent.
func (r *Request) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = true
	r.Memory.Close()
}

// End closes the request, and returns the error for the client. If the handler has failed because of a refusal, that is
// the status 429 or ResourceExhausted, however the handler has worded it.
func (r *Request) End(err error) error {
	r.Close()
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case err == nil:
		return nil
	case r.refusal != nil:
		err = r.refusal
	case !errors.Is(err, ErrBusy):
		if r.timedOut {
			r.load.noteHarm(r.overloaded)
		}
		return err
	}
	if r.Err() == nil { // a caller who has left was not refused
		r.load.noteRefusal(err)
	}
	r.load.noteHarm(true)
	return Relay(err)
}

// requestOf returns the running request of a context, or nil.
func requestOf(ctx context.Context) *Request {
	r, _ := ctx.Value(requestKey{}).(*Request)
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ended {
		return nil
	}
	return r
}

// AddBody records that the request of ctx, if there is one, keeps so many more bytes in memory.
func AddBody(ctx context.Context, bytes int) {
	if r := requestOf(ctx); r != nil {
		r.Memory.Add(int64(bytes))
	}
}

// Begin records that the request of ctx, if there is one, has had an effect outside the components. No queue refuses
// its calls from then on.
func Begin(ctx context.Context) { _ = requestOf(ctx).begin(nil) }

// noteTimeout records that a call has run out of time in a queue. That excuses no handler if a retry succeeds.
func (r *Request) noteTimeout(byOverload bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.timedOut, r.overloaded = true, r.overloaded || byOverload
}

// classIn returns the class of the request's next call in q. A nil request is stored work.
func (r *Request) classIn(q *Queue) class {
	if r == nil {
		return stored
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.first == q {
		return continued
	}
	return fresh
}

// begin records that q admits a call, unless another call of the request was refused. Then it returns that refusal.
func (r *Request) begin(q *Queue) error {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.refusal != nil {
		return r.refusal
	}
	r.begun = true
	r.first = cmp.Or(r.first, q)
	return nil
}

// refuse records a refusal, unless the request has begun or is nil. It reports whether it has.
func (r *Request) refuse(refusal *BusyError) bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.begun {
		r.refusal = refusal
	}
	return !r.begun
}
