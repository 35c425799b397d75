package invoke

import (
	"strings"
	"sync"
	"sync/atomic"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/scaling/workload"
)

// Sidecars tell each other about retries, so that those of several sidecars in a row add up and
// never multiply.
const (
	// repeatedHeader is in a request that an app may get again. Sidecars further down then do not
	// repeat the calls that belong to it, because they have done so before.
	repeatedHeader = app.RepeatedHeader
	// exhaustedHeader is in the answer to a call that has failed although a sidecar has repeated
	// a call that belongs to it. Sidecars further up then do not repeat it.
	exhaustedHeader = "Dapr-Retries-Exhausted"
)

// chains are the calls that the app answers now, by the id of their trace. Calls that the app makes
// with the same trace belong to them. It is safe for concurrent use.
type chains struct {
	mu      sync.Mutex
	running map[string]*chain
}

type chain struct {
	calls, repeated int         // chains.mu protects them
	exhausted       atomic.Bool // since the last answer of the app
}

// enter notes that the app answers a call with this traceparent. leave reports whether the retries of
// a call that belongs to it are exhausted.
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

// attempts are those of one call that the app makes.
type attempts struct {
	in        *chain  // to which the call belongs, or nil
	single    bool    // the call belongs to a repeated one, so it is not repeated itself
	stream    bool    // the answer may be silent for long, so there is no time-out
	marked    bool    // the call is for a session of "dapr run --join"
	body      *replay // of a streamed request that may be repeated, or nil
	hold      workload.Hold
	count     int
	reached   bool // an attempt may have reached the app
	consumed  bool // an attempt has read from a body that can be read only once
	exhausted bool // a sidecar further down has repeated the call, or one that belongs to it
}

// repeated reports whether the app may get the call again, or the call belongs to such a one.
func (a *attempts) repeated() bool { return a.reached || a.single }

// failed notes that the last attempt has failed.
func (a *attempts) failed() {
	if a.in != nil && (a.count > 1 || a.exhausted) {
		a.in.exhausted.Store(true)
	}
}
