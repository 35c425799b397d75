package dashboard

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

const (
	// One load of a list begins to read histories for faultBudget, faultsAtOnce at a time. The next load goes on with the rest.
	faultBudget  = 500 * time.Millisecond
	faultsAtOnce = 4
	// faultTimeout limits the reading of one instance, for which the list waits.
	faultTimeout = 2 * time.Second
	// maxFaultPause is the longest pause between two readings of a running instance.
	maxFaultPause = time.Minute
	// maxCachedFaults is the number of instances at which the cache starts anew.
	maxCachedFaults = 1000
)

// faultCache remembers the faults and the waits of listed instances, because each costs a whole history. Its zero value works.
type faultCache struct {
	mu    sync.Mutex
	known map[faultKey]cachedFault
}

// faultKey changes when an instance gets another status, or fails again.
type faultKey struct {
	namespace, app, id, status string
	since                      int64
}

type cachedFault struct {
	fault *workflows.Fault
	// waiting holds until the instance changes, and updated is its Updated at the reading.
	waiting waitSummary
	updated time.Time
	// read says that the history could be read, and due when to read it again.
	read bool
	due  time.Time
}

func faultKeyOf(app *workflows.App, i *instance) faultKey {
	since := i.Updated
	if i.Status == "RUNNING" {
		since = firstCreated(i.Instance)
	}
	return faultKey{app.Namespace, app.ID, i.ID, i.Status, since.UnixNano()}
}

func (c *faultCache) get(app *workflows.App, i *instance) cachedFault {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.known[faultKeyOf(app, i)]
}

func (c *faultCache) put(app *workflows.App, i *instance, f cachedFault) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known == nil || len(c.known) >= maxCachedFaults {
		c.known = make(map[faultKey]cachedFault)
	}
	c.known[faultKeyOf(app, i)] = f
}

// fill gives each row its Fault and Waiting, and returns the number of running instances that may be retrying without one.
func (c *faultCache) fill(ctx context.Context, app *workflows.App, rows []*instance) (unread int) {
	c.refresh(ctx, app, rows)
	for _, i := range rows {
		known := c.get(app, i)
		if i.waits() && known.updated.Equal(i.Updated) {
			i.Waiting = known.waiting
		}
		if known.read {
			i.Fault = known.fault
			continue
		}
		i.Fault = workflows.FaultOfSummary(i.Instance)
		if i.Status == "RUNNING" {
			unread++
		}
	}
	return unread
}

// refresh reads the rows that are due, the most overdue first.
func (c *faultCache) refresh(ctx context.Context, app *workflows.App, rows []*instance) {
	began := time.Now()
	due := slices.DeleteFunc(slices.Clone(rows), func(i *instance) bool {
		known := c.get(app, i)
		if i.waits() {
			return known.due.After(began)
		}
		return known.read || known.due.After(began) || !workflows.HasFaultDetails(i.Instance)
	})
	slices.SortStableFunc(due, func(a, b *instance) int { return c.get(app, a).due.Compare(c.get(app, b).due) })
	var group panics.Group
	group.SetLimit(faultsAtOnce)
	for n, i := range due {
		group.Go(func() error {
			if n < faultsAtOnce || time.Since(began) < faultBudget {
				c.read(ctx, app, i, len(rows))
			}
			return nil
		})
	}
	_ = group.Wait() // none fails
}

// read pauses the longer, the more a list of such rows costs: 50 rows of 100 ms each are read every 20 seconds.
func (c *faultCache) read(ctx context.Context, app *workflows.App, i *instance, rows int) {
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, faultTimeout)
	defer cancel()
	explained, fault, err := workflows.ExplainFault(limited, app, i.Instance)
	if ctx.Err() != nil { // The request for the page has ended, and its stream loads the list again.
		return
	}
	pause := min(time.Since(began)*time.Duration(rows*faultsAtOnce), maxFaultPause)
	c.put(app, i, cachedFault{
		fault: fault, waiting: summarize(explained), updated: i.Updated, read: err == nil && limited.Err() == nil, due: time.Now().Add(pause),
	})
}
