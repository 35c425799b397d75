package admission

import (
	"context"
	"errors"
	"sync"
)

// requestOverhead is added to the size of each request's body, so that a limit in bytes also limits their number.
const requestOverhead = 8 << 10

// Request is the context of one request to the API. Either all its calls of components are refused or none is, so a
// refused request has had no effect, even if it consists of many calls.
type Request struct {
	context.Context //nolint:containedctx // it is a context

	load *Load

	mu      sync.Mutex
	size    int64
	begun   bool
	first   *Queue // the queue that has admitted the request's first call
	refusal *BusyError
	ended   bool
}

type requestKey struct{}

// NewRequest returns the context for the handler of a request. The server calls End when the handler has returned.
func (l *Load) NewRequest(ctx context.Context) *Request {
	return &Request{Context: ctx, load: l, size: requestOverhead}
}

// Value implements context.Context.
func (r *Request) Value(key any) any {
	if key == (requestKey{}) {
		return r
	}
	return r.Context.Value(key)
}

// End returns the error for the client. If the handler has failed because of a refusal, that is the status 429 or
// ResourceExhausted, however the handler has worded it. Afterwards, calls with this context count as stored work.
func (r *Request) End(err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended = true
	switch {
	case err == nil:
		return nil
	case r.refusal != nil:
		err = r.refusal
	case !errors.Is(err, ErrBusy):
		return err
	}
	r.load.noteHarm()
	return forAPI(err)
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

// IsRequest reports whether ctx belongs to a running request of the API.
func IsRequest(ctx context.Context) bool { return requestOf(ctx) != nil }

// AddBody records that the request of ctx, if there is one, keeps so many more bytes in memory.
func AddBody(ctx context.Context, bytes int) {
	if r := requestOf(ctx); r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.size += int64(bytes)
	}
}

// Begin records that the request of ctx, if there is one, has had an effect outside the components. No queue refuses
// its calls from then on.
func Begin(ctx context.Context) { _ = requestOf(ctx).begin(nil) }

// describe returns the class of the request's next call in q, and the bytes that the call counts for. The calls of one
// request share its body, so only the first one counts. A nil request is stored work.
func (r *Request) describe(q *Queue) (class, int64) {
	if r == nil {
		return stored, 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.first == q {
		return continued, 0
	}
	return fresh, r.size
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
	if r.first == nil {
		r.first = q
	}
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
