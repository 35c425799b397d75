// Package queueview tells operators about the queues of maxRunning and of ordering keys: the place of an instance, the
// holders of the slots, and the holders that will not end by themselves. It only reads the store.
package queueview

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lanes"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/runqueue"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

const (
	// maxPlaces limits the places that are read for a page of a list.
	maxPlaces = 1000
	// maxHolders is how many holders of a queue are read. These are the oldest, and a holder that stands still soon is one.
	maxHolders = 100
	// readTimeout limits the reads for a page or an explanation, which are useful without them.
	readTimeout   = 5 * time.Second
	parallelReads = 16
)

// Queues has the reading methods of package runqueue.
type Queues interface {
	Place(ctx context.Context, name runqueue.Name, instanceID string, ticket uint64) (lanes.Place, error)
	Places(ctx context.Context, name runqueue.Name, members []lanes.Member) ([]lanes.Place, error)
	Describe(ctx context.Context, name runqueue.Name, maxHolders int) (runqueue.Status, error)
	Contended(ctx context.Context, limit int) ([]runqueue.Name, error)
	Owns(name runqueue.Name) bool
	Limits(name runqueue.Name) lanes.Limits
}

// View reads the queues of one app. Its results name instances of any key, so they are only for that app's own API.
type View struct {
	AppID  string
	Queues Queues
	// Get reads the summary of an instance.
	Get func(ctx context.Context, id string) (record.Summary, error)
	// Now reads the clock that gives events their times.
	Now func() time.Time
}

// Places returns the place of each instance of a page, or nil for one that is not queued. A place lacks its position if that
// cannot be read, or lies beyond maxPlaces.
func (v View) Places(ctx context.Context, page []record.Summary) []*workflowapi.QueuePlace {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	places := make([]*workflowapi.QueuePlace, len(page))
	indexes := make(map[runqueue.Name][]int)
	queued := 0
	for i, s := range page {
		if !s.Ticket.Queued() {
			continue
		}
		places[i] = placeOf(s, lanes.Place{})
		queued++
		if queued <= maxPlaces {
			name := runqueue.NameOf(s.Ticket.Awaits, s.Start)
			indexes[name] = append(indexes[name], i)
		}
	}
	names := slices.Collect(maps.Keys(indexes))
	inParallel(ctx, len(names), func(n int) {
		var members []lanes.Member
		for _, i := range indexes[names[n]] {
			members = append(members, lanes.Member{ID: page[i].ID, Ticket: page[i].Ticket.ID})
		}
		if found, err := v.Queues.Places(ctx, names[n], members); err == nil {
			for m, i := range indexes[names[n]] {
				places[i] = placeOf(page[i], found[m])
			}
		}
	})
	return places
}

func placeOf(s record.Summary, place lanes.Place) *workflowapi.QueuePlace {
	p := &workflowapi.QueuePlace{Kind: workflowapi.QueueOfLimit}
	if s.Ticket.Awaits == record.OrderingGate {
		p.Kind = workflowapi.QueueOfOrderingKey
	}
	if place.Position > 0 {
		p.Position, p.Waiting, p.AtMost = place.Position, place.Waiting, !place.Exact
	}
	return p
}

// holder is an instance with a slot. The status is "" if its record cannot be read.
type holder struct {
	lanes.Member
	status  string
	updated time.Time
	// idle is the time since updated.
	idle time.Duration
}

// standsStill reports whether the holder may need an operator. The activities of a terminated one usually end soon, but
// have no timeout by default.
func (h holder) standsStill() bool {
	drainsSlowly := h.status == "TERMINATED" && h.idle >= symptom.Patience
	return h.status == "STALLED" || h.status == "SUSPENDED" || drainsSlowly
}

// holders reads the statuses of members, and moves those that stand still to the front.
func (v View) holders(ctx context.Context, members []lanes.Member) []holder {
	all := make([]holder, len(members))
	for i, m := range members {
		all[i].Member = m
	}
	inParallel(ctx, len(all), func(i int) {
		h := &all[i]
		if s, err := v.Get(ctx, h.ID); err == nil && s.Ticket.ID == h.Ticket {
			h.status = strings.TrimPrefix(s.Status.String(), "ORCHESTRATION_STATUS_")
			h.updated = s.Updated
			h.idle = v.Now().Sub(s.Updated)
		}
	})
	still := slices.DeleteFunc(slices.Clone(all), func(h holder) bool { return !h.standsStill() })
	return append(still, slices.DeleteFunc(all, holder.standsStill)...)
}

// inParallel calls read for each number below n, until ctx ends.
func inParallel(ctx context.Context, n int, read func(i int)) {
	var reads errgroup.Group
	reads.SetLimit(parallelReads)
	for i := 0; i < n && ctx.Err() == nil; i++ {
		reads.Go(func() error { read(i); return nil })
	}
	_ = reads.Wait() // no read returns an error
}

func full(running, limit int) bool { return limit > 0 && running >= limit }
