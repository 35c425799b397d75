package invoke

import (
	"strings"
	"sync"
	"sync/atomic"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/workload"
)

// Sidecars signal their retries to each other, so that the retries along a call chain add up and
// never multiply.
const (
	// repeatedHeader marks a request that the app may have received before. Downstream sidecars then
	// do not retry the calls that the app makes for it, because they have done so already.
	repeatedHeader = app.RepeatedHeader
	// exhaustedHeader marks the response to a call that failed although a sidecar retried one of its
	// nested calls. Upstream sidecars then do not retry it.
	exhaustedHeader = "Dapr-Retries-Exhausted"
)

// chains tracks the calls that the app is handling, by trace ID. Calls that the app makes with the
// same trace ID are nested in them. It is safe for concurrent use.
type chains struct {
	mu      sync.Mutex
	running map[string]*chain
}

type chain struct {
	calls, repeated int         // chains.mu protects them
	exhausted       atomic.Bool // since the app's last response
}

// enter records that the app is handling a call with this traceparent. leave reports whether a nested
// call has exhausted its retries.
func (c *chains) enter(traceparent []string, repeated bool) (leave func() (exhausted bool)) {
	trace := traceID(traceparent)
	if trace == "" {
		return func() bool { return false }
	}
	count := func(in *chain, n int) {
		in.calls += n
		if repeated {
			in.repeated += n
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	in := c.running[trace]
	if in == nil {
		in = new(chain)
		c.running[trace] = in
	}
	count(in, 1)
	return func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		if count(in, -1); in.calls == 0 {
			delete(c.running, trace)
		}
		return in.exhausted.Swap(false)
	}
}

// begin returns the attempts of a call that the app makes with this traceparent.
func (c *chains) begin(traceparent []string) *attempts {
	a := new(attempts)
	if trace := traceID(traceparent); trace != "" {
		c.mu.Lock()
		defer c.mu.Unlock()
		if a.in = c.running[trace]; a.in != nil {
			a.single = a.in.repeated > 0
		}
	}
	return a
}

// traceID returns the id in a traceparent such as
// 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01, or "" if there is none.
func traceID(traceparent []string) string {
	if len(traceparent) == 0 {
		return ""
	}
	_, rest, _ := strings.Cut(traceparent[0], "-")
	id, _, _ := strings.Cut(rest, "-")
	if len(id) != 32 || strings.Trim(id, "0") == "" {
		return ""
	}
	return id
}

// attempts tracks the attempts of one call that the app makes.
type attempts struct {
	in        *chain  // to which the call belongs, or nil
	single    bool    // the call is nested in a retried one, so it is not retried itself
	stream    bool    // the response may be idle for long, so there is no timeout
	marked    bool    // the call is for a session of "dapr run --join"
	body      *replay // of a streamed request that may be repeated, or nil
	hold      workload.Hold
	count     int
	arrivals  int  // how many requests may have reached the app
	consumed  bool // an attempt has read from a body that can be read only once
	exhausted bool // a downstream sidecar has retried the call, or a nested one
}

// repeated reports whether the app may get the call again, or the call is nested in a retried one.
func (a *attempts) repeated() bool { return a.arrivals > 0 || a.single }

// failed notes that the last attempt has failed.
func (a *attempts) failed() {
	if a.in != nil && (a.count > 1 || a.exhausted) {
		a.in.exhausted.Store(true)
	}
}
