package resiliency

import (
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/testapi"
)

// openTime keeps a circuit breaker open by the clock of a test run. The library knows only the real clock, so its own
// open state ends at once. A nil *openTime keeps nothing open.
type openTime struct {
	test   *testapi.Mode
	length time.Duration
	// end is in nanoseconds since 1970.
	end atomic.Int64
}

// followTestClock gives the breaker an openTime under "dapr test". It returns the time-out for the library.
func (b *Breaker) followTestClock(test *testapi.Mode, timeout time.Duration) time.Duration {
	if test == nil {
		return timeout
	}
	if timeout <= 0 { // as in the library
		timeout = time.Minute
	}
	b.open = &openTime{test: test, length: timeout}
	return time.Nanosecond
}

func (o *openTime) begin() {
	if o != nil {
		o.end.Store(o.test.Now().Add(o.length).UnixNano())
	}
}

func (o *openTime) lasts() bool { return o != nil && o.test.Now().UnixNano() < o.end.Load() }

// quick shortens the pauses of retries under "dapr test". What it leaves out counts for the open time of the breaker,
// which may be nil, so that a retry is refused only if it would be outside a test.
func quick(test *testapi.Mode, usual Wait, b *Breaker) Wait {
	return func(retry int) time.Duration {
		long := usual(retry)
		short := test.Pause(retry, long)
		if b != nil && b.open.lasts() {
			b.open.end.Add(int64(short - long))
		}
		return short
	}
}
