// Package unverified tracks the unfinished workflow instances that the sidecar refuses although they may be intact: those
// signed under an unknown root, and those that do not fit the setting for signing. It reports them, and resumes them
// when they can be verified again.
package unverified

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

const (
	// recheckEvery is the pause between two rounds while an instance is refused.
	recheckEvery = 10 * time.Second
	// sample is the number of refusals that ends a round, and the number of instances that a search verifies on each page.
	sample = 8
	// searchPages limits a search, in pages of record.MaxLimit instances.
	searchPages = 10
	// maxTracked limits the tracked instances. The scans of package recovery resume the others.
	maxTracked = 100_000
)

// Options configure a Tracker. All are required. Only Run calls them, and the first two may block until ctx ends.
type Options struct {
	// List is record.Store.List.
	List func(ctx context.Context, q record.Query) (record.Page, error)
	// Check reads an instance. It returns signing.ErrSetup, an error of the store, or nil, also for a purged instance.
	Check func(ctx context.Context, id string) error
	// Resume creates the timers of an instance again, and sends its work.
	Resume func(id string)
}

// A Tracker is safe for concurrent use.
type Tracker struct {
	o Options
	// added and wanted have a value after Add and Search.
	added, wanted chan struct{}

	mu      sync.Mutex
	refused map[string]error
	since   time.Time
}

// New returns a Tracker that works while Run runs.
func New(o Options) *Tracker {
	return &Tracker{o: o, added: make(chan struct{}, 1), wanted: make(chan struct{}, 1)}
}

// Add tracks an unfinished instance if the result of its verification is signing.ErrSetup.
func (t *Tracker) Add(id string, result error) {
	if !errors.Is(result, signing.ErrSetup) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.refused) == 0 {
		t.refused = make(map[string]error)
		t.since = time.Now()
		goroutine.Wake(t.added)
	}
	if len(t.refused) < maxTracked {
		t.refused[id] = result
	}
}

// Search makes Run verify a sample of the stored instances, because nothing else may load a waiting one for months.
func (t *Tracker) Search() { goroutine.Wake(t.wanted) }

// Symptoms returns one symptom for all refused instances. It does not block.
func (t *Tracker) Symptoms(context.Context) []symptom.Symptom {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.refused) == 0 {
		return nil
	}
	s := symptom.Symptom{Subject: symptom.Subject{Kind: symptom.Unverified}, Since: t.since}
	for id := range t.refused {
		s.Instance = max(s.Instance, id) // Each report names the same example.
	}
	s.Error = fmt.Sprintf("at least %s cannot go on, such as %.100s: %v", quantity.Count(len(t.refused), "instance"), s.Instance, t.refused[s.Instance])
	return []symptom.Symptom{s}
}

// Run searches and checks until ctx ends. It is idle while no instance is refused.
func (t *Tracker) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.added:
		case <-t.wanted:
			t.search(ctx)
		}
		for len(t.some()) > 0 && backoff.Sleep(ctx, recheckEvery) {
			t.recheck(ctx)
		}
	}
}

// some returns a random sample of the tracked instances.
func (t *Tracker) some() (ids []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id := range t.refused {
		if len(ids) == sample {
			break
		}
		ids = append(ids, id)
	}
	return ids
}

// recheck resumes the instances that are not refused any more. It stops at a sample without one, because most share a cause.
func (t *Tracker) recheck(ctx context.Context) {
	for resumed := true; resumed; {
		resumed = false
		for _, id := range t.some() {
			if t.o.Check(ctx, id) != nil {
				continue
			}
			t.mu.Lock()
			delete(t.refused, id)
			t.mu.Unlock()
			t.o.Resume(id)
			resumed = true
		}
	}
	if len(t.some()) == 0 {
		t.Search() // The user may have purged only the known instances.
	}
}

// search verifies the oldest instances of each page, which have the oldest roots. It skips those that cannot be read.
func (t *Tracker) search(ctx context.Context) {
	q := record.Query{Limit: record.MaxLimit, Statuses: []protos.OrchestrationStatus{
		protos.OrchestrationStatus_ORCHESTRATION_STATUS_RUNNING, protos.OrchestrationStatus_ORCHESTRATION_STATUS_SUSPENDED,
		protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED,
	}}
	for range searchPages {
		page := t.list(ctx, q)
		for _, s := range page.Instances[max(len(page.Instances)-sample, 0):] {
			t.Add(s.ID, t.o.Check(ctx, s.ID))
		}
		if page.Token == "" {
			return
		}
		q.Token = page.Token
	}
}

// list retries while the store fails. The page is empty if the store can never list its instances.
func (t *Tracker) list(ctx context.Context, q record.Query) record.Page {
	delays := backoff.Doubling{First: time.Second, Longest: time.Minute}
	for {
		page, err := t.o.List(ctx, q)
		if err == nil {
			return page
		}
		if errors.Is(err, stateerr.ErrCannotList) || errors.Is(err, state.ErrNoActorStore) || delays.Wait(ctx) != nil {
			return record.Page{}
		}
	}
}
