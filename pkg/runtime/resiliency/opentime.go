package resiliency

import (
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
)

// openTime keeps a circuit breaker open by the clock of a test run. The library knows only the real clock, so its own
// open state ends at once. A nil *openTime keeps nothing open.
type openTime struct {
	clock  testhooks.Clock
	length time.Duration
	// end is in nanoseconds since 1970.
	end atomic.Int64
}

// followTestClock gives the breaker an openTime under "dapr test". It returns the time-out for the library.
func (b *Breaker) followTestClock(clock testhooks.Clock, timeout time.Duration) time.Duration {
	if clock == nil {
		return timeout
	}
	if timeout <= 0 { // as in the library
		timeout = time.Minute
	}
	b.open = &openTime{clock: clock, length: timeout}
	return time.Nanosecond
}

func (o *openTime) begin() {
	if o != nil {
		o.end.Store(o.clock.Now().Add(o.length).UnixNano())
	}
}

func (o *openTime) lasts() bool { return o != nil && o.clock.Now().UnixNano() < o.end.Load() }

// quick shortens the pauses of retries under "dapr test". What it leaves out counts for the open time of the breakers,
// which may be nil, so that a retry is refused only if it would be outside a test.
func quick(usual Wait, breakers ...*Breaker) Wait {
	return func(retry int) time.Duration {
		long := usual(retry)
		short := testhooks.Shorten(retry, long)
		for _, b := range breakers {
			if b != nil && b.open.lasts() {
				b.open.end.Add(int64(short - long))
			}
		}
		return short
	}
}
