package workers

import (
	"context"
	"time"

	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
)

const (
	// lateResponses is how long the response to a turn is still expected after its stream has ended, after its worker has
	// connected again, and after another late one. maxLateResponses limits the last two together.
	lateResponses, maxLateResponses = time.Second, 5 * time.Second
	// The log names a turn without a response after warnAfter, and an activity after warnOfActivityAfter.
	warnAfter, warnOfActivityAfter = time.Minute, 10 * time.Minute
	// maxWarnings is how many of those it takes at once. After them, it takes one a second.
	maxWarnings = 100
)

// awaitGracePeriod holds back the turn of an instance whose last commit is older than the workers' connection. A worker may
// still have a turn from the sidecar's former process, and a response without a token would pass for this one's.
func (p *Pool) awaitGracePeriod(ctx context.Context, committed time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for committed.Before(p.connected) && ctx.Err() == nil {
		rest := p.graceUntil.Sub(p.o.Clock.Now())
		if rest <= 0 {
			return
		}
		over := make(chan struct{})
		timer := p.o.Clock.AfterFunc(rest, func() { close(over) })
		p.sleep(ctx, over)
		timer.Stop()
	}
}

// noteUnknownResponse records the response to a turn that this sidecar has not sent. More may follow. The caller holds mu.
func (p *Pool) noteUnknownResponse() {
	if now := p.o.Clock.Now(); now.Before(p.graceUntil) {
		p.graceUntil = p.connected.Add(min(now.Sub(p.connected)+lateResponses, maxLateResponses))
	}
}

// Delay says why an item has no response.
type Delay struct {
	Why, Remedy string
	// Since is when it was sent, or began to wait.
	Since time.Time
}

// delay describes an item without a response. The caller holds mu.
func (p *Pool) delay(it *item) Delay {
	switch limit := p.waitsFor(it); {
	case limit.Size > 0:
		return Delay{Why: slots.TurnWaits + limit.String(), Remedy: limit.Remedy(), Since: it.since}
	case it.worker == nil:
		return Delay{
			Why:    "a turn waits for the response to an earlier turn",
			Remedy: "restart the worker if it hangs", Since: it.since,
		}
	case it.turn:
		return Delay{
			Why:    "a worker has not responded to a turn: it is paused, the workflow's code blocks, or it cannot send its response",
			Remedy: "look at the worker's log; restart the worker to have the turn sent again", Since: it.since,
		}
	}
	return Delay{
		Why:    "a worker has not responded to an activity: that is slow, the worker is paused, or it cannot send its result",
		Remedy: "look at the worker's log; restart the worker to have the activity run again", Since: it.since,
	}
}

// warnOf names an item in the log, unless the timer is stopped before.
func (p *Pool) warnOf(it *item, after time.Duration) clock.Timer {
	return p.o.Clock.AfterFunc(after, func() {
		p.mu.Lock()
		d := p.delay(it)
		p.mu.Unlock()
		if p.warnings.Allow() {
			p.o.Log.Warn(d.Why+"; "+d.Remedy, "instance", it.instance, "name", it.name, "since", d.Since)
		}
	})
}

// Delayed describes the turn of an instance, if that has had no response for 5 seconds.
func (p *Pool) Delayed(instanceID string) (Delay, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := address{instance: instanceID, turn: true}
	turn := p.sent[a]
	for it := range p.pending {
		if it.address == a {
			turn = it
		}
	}
	if turn == nil || turn.abandoned || turn.err != nil || p.o.Clock.Since(turn.since) < stuckAfter {
		return Delay{}, false
	}
	return p.delay(turn), true
}
