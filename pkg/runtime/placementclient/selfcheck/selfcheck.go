// Package selfcheck finds out what a sidecar cannot reach, so that placement can give its actors to other replicas. It
// is the sidecar's end of placement's checks of reachability. It probes only after a call has failed, or when placement asks.
package selfcheck

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

const (
	// alarmAfter is how long the probe that follows a failed call may take. It can be short, because an alarm only makes
	// placement check.
	alarmAfter = time.Second
	// alarmPause is the least time between two such probes.
	alarmPause = 2 * time.Second
	// tick is the step in which the time of probes is counted. A process that stalls misses ticks.
	tick = 100 * time.Millisecond
	// logAgain is the time after which the same finding is logged again.
	logAgain = time.Minute
)

var errNoResponse = errors.New("no response")

// Options configure a Checker. The probes run at the same time, and must return as soon as their context has ended.
type Options struct {
	// Store and Scheduler return an error if that part cannot be reached. They are nil if the sidecar has none.
	Store, Scheduler func(context.Context) error
	// Peer returns an error if another sidecar cannot be reached.
	Peer func(context.Context, placementapi.Peer) error
	Log  *slog.Logger
}

// Checker probes while Serve runs. It is safe for concurrent use.
type Checker struct {
	o    Options
	wake chan struct{}

	mu        sync.Mutex
	suspected placementapi.Check
	aside     placementapi.Parts

	// Only the goroutine that responds to checks uses the following fields.

	logged   placementapi.Finding
	loggedAt time.Time
}

// New returns a Checker.
func New(o Options) *Checker { return &Checker{o: o, wake: make(chan struct{}, 1)} }

// Suspect notes that a call of the store or the scheduler has failed. It does not block.
func (c *Checker) Suspect(p placementapi.Parts) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.suspected.Parts |= p
	c.wakeUp()
}

// SuspectPeer notes that a call of another sidecar has got no response. It does not block.
func (c *Checker) SuspectPeer(p placementapi.Peer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.suspected.Peers) < placementapi.MaxPeers && !slices.Contains(c.suspected.Peers, p) {
		c.suspected.Peers = append(c.suspected.Peers, p)
	}
	c.wakeUp()
}

func (c *Checker) wakeUp() {
	goroutine.Wake(c.wake)
}

// Aside returns the parts for which placement leaves this sidecar out of the tables.
func (c *Checker) Aside() placementapi.Parts {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.aside
}

// SetAside records and logs what placement has decided.
func (c *Checker) SetAside(p placementapi.Parts) {
	c.mu.Lock()
	old := c.aside
	c.aside = p
	c.mu.Unlock()
	switch p {
	case old:
	case 0:
		c.o.Log.Info("this sidecar takes its share of actors and workflows again")
	default:
		c.o.Log.Warn("this sidecar hands its actors and workflows to other replicas, because it is cut off from " + p.String())
	}
}

// LacksStore probes the store for up to placementapi.ProbeLimit, and reports whether that has failed. It needs no
// call of Serve.
func (c *Checker) LacksStore(ctx context.Context) bool {
	finding, _ := c.probe(ctx, placementapi.Check{Parts: placementapi.PartStore}, placementapi.ProbeLimit)
	return finding.Failed()
}

// Link is what Serve needs of a stream to placement.
type Link struct {
	// AppID and Address identify this sidecar.
	AppID, Address string
	// Replicated reports whether an app has several hosts. If not, there is nothing to hand over, and so no alarm.
	Replicated func(appID string) bool
	// Checks come from placement, and Findings go there.
	Checks   <-chan placementapi.Check
	Findings chan<- placementapi.Finding
}

// Serve raises alarms and responds to checks until ctx ends. Calls must not overlap.
func (c *Checker) Serve(ctx context.Context, l Link) {
	var alarms sync.WaitGroup
	defer alarms.Wait()
	alarms.Go(func() { c.raiseAlarms(ctx, l) })
	for {
		select {
		case <-ctx.Done():
			return
		case check := <-l.Checks:
			check.Peers = slices.DeleteFunc(check.Peers, func(p placementapi.Peer) bool { return p.Address == l.Address })
			finding, causes := c.probe(ctx, check, placementapi.ProbeLimit)
			if ctx.Err() == nil {
				c.log(finding, causes)
				l.send(ctx, finding)
			}
		}
	}
}

func (l Link) send(ctx context.Context, f placementapi.Finding) {
	select {
	case l.Findings <- f:
	case <-ctx.Done():
	}
}

func (c *Checker) raiseAlarms(ctx context.Context, l Link) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		}
		c.mu.Lock()
		check := c.suspected
		c.suspected = placementapi.Check{}
		c.mu.Unlock()
		if !l.Replicated(l.AppID) {
			check.Parts = 0
		}
		check.Peers = slices.DeleteFunc(check.Peers, func(p placementapi.Peer) bool { return !l.Replicated(p.AppID) })
		if finding, _ := c.probe(ctx, check, alarmAfter); finding.Failed() && ctx.Err() == nil {
			l.send(ctx, finding)
		}
		backoff.Sleep(ctx, alarmPause)
	}
}

// probe runs the probes of a check for up to limit. It also returns a text for each that has failed.
func (c *Checker) probe(ctx context.Context, check placementapi.Check, limit time.Duration) (placementapi.Finding, []string) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var (
		running sync.WaitGroup
		mu      sync.Mutex
		finding = placementapi.Finding{Number: check.Number}
		causes  []string
	)
	start := func(name string, probe func(context.Context) error, failed func()) {
		running.Go(func() {
			err := probe(ctx)
			if err == nil {
				return
			}
			if ctx.Err() != nil {
				err = errNoResponse
			}
			mu.Lock()
			defer mu.Unlock()
			failed()
			causes = append(causes, name+" ("+err.Error()+")")
		})
	}
	for part, probe := range map[placementapi.Parts]func(context.Context) error{placementapi.PartStore: c.o.Store, placementapi.PartScheduler: c.o.Scheduler} {
		if check.Parts&part != 0 && probe != nil {
			start(part.String(), probe, func() { finding.Lacks |= part })
		}
	}
	for _, p := range check.Peers {
		start("the sidecar of "+p.AppID+" at "+p.Address,
			func(ctx context.Context) error { return c.o.Peer(ctx, p) },
			func() { finding.Unreached = append(finding.Unreached, p.Address) })
	}
	done := make(chan struct{})
	go func() {
		running.Wait()
		close(done)
	}()
	took := await(done, limit)
	cancel()
	<-done
	finding.Took = took
	slices.Sort(finding.Unreached)
	slices.Sort(causes)
	return finding, causes
}

// await waits until done is closed, or until the process has run for limit. It returns how long the process has run.
func await(done <-chan struct{}, limit time.Duration) (took time.Duration) {
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for ; took < limit; took += tick {
		select {
		case <-done:
			return took
		case <-ticker.C:
		}
	}
	return took
}

func (c *Checker) log(f placementapi.Finding, causes []string) {
	same := f.Lacks == c.logged.Lacks && slices.Equal(f.Unreached, c.logged.Unreached)
	if !f.Failed() || same && time.Since(c.loggedAt) < logAgain {
		return
	}
	c.logged, c.loggedAt = f, time.Now()
	c.o.Log.Warn("this sidecar cannot reach " + strings.Join(causes, ", ") + "; placement compares that with the other replicas")
}
