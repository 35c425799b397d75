package outbound_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// spell is a service that takes any number of calls, and slows down for a while. Meanwhile, each call takes half a second
// longer than one of a second ago, as in an overloaded server. Unlike that server, the service is quick again at once.
type spell struct {
	// A call takes from usual to usual+spread. Either policy or deadline limits its time.
	usual, spread, policy, deadline time.Duration
	interval, length                time.Duration
}

// run returns the results of the calls that are sent after the spell.
func (s spell) run(t *testing.T) []result {
	t.Helper()
	const before, after = 3 * time.Second, 15 * time.Second
	d := newComponent("bindings.http", 0)
	if s.policy > 0 {
		d.declareTimeout(t, s.policy)
	}
	var number atomic.Int64
	began := time.Now()
	duration := func() time.Duration {
		usual := s.usual + s.spread*time.Duration(number.Add(37)%100)/100
		if slowFor := time.Since(began) - before; slowFor > 0 && slowFor < s.length {
			return usual + slowFor/2
		}
		return usual
	}
	results := offer(t.Context(), int((before+s.length+after)/s.interval), s.interval, func(ctx context.Context) error {
		if s.deadline > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, s.deadline)
			defer cancel()
		}
		return d.takesFromItsStart(ctx, duration)
	})
	return results[(before+s.length)/s.interval+1:]
}

func TestARecoveredServiceIsNotThrottled(t *testing.T) {
	for _, s := range []spell{
		{usual: 700 * time.Millisecond, spread: 400 * time.Millisecond, policy: 3 * time.Second},
		{usual: 500 * time.Millisecond, deadline: 2 * time.Second},
		{usual: 100 * time.Millisecond, spread: 100 * time.Millisecond, policy: time.Second},
		{usual: time.Second, spread: 500 * time.Millisecond, deadline: 5 * time.Second},
	} {
		for _, s.interval = range []time.Duration{100 * time.Millisecond, 25 * time.Millisecond, 5 * time.Millisecond} {
			for s.length = 4 * time.Second; s.length < 20*time.Second; s.length += 3 * time.Second {
				t.Run(fmt.Sprintf("calls of %s every %s, slow for %s", s.usual, s.interval, s.length), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						recovered := s.run(t)
						beforeTheProbe := 16 + int(max(s.policy, s.deadline)/8/s.interval)
						assert.LessOrEqual(t, len(recovered)-successes(recovered), beforeTheProbe)
					})
				})
			}
		}
	}
}

// The server works on 20 calls at a time, and each needs 2 s of its 5 s even without a wait.
func TestOverloadOfAServerThatIsSlowByNature(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const seconds, capacity = 120, 10
		d := newDatabase(0)
		d.workers = make(chan struct{}, 20)
		d.duration.Store(int64(2 * time.Second))
		inTime := 0
		for _, r := range offer(t.Context(), 2*capacity*seconds, time.Second/(2*capacity), d.save) {
			if r.err == nil && r.sent+r.took <= seconds*time.Second {
				inTime++
			}
		}
		assert.GreaterOrEqual(t, inTime, capacity*seconds*8/10)
	})
}
