package scheduler

import (
	"context"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

const (
	// captureLife is how long a capture stays. It shares the text of its entries with the jobs that still exist.
	captureLife = 10 * time.Minute
	// maxCaptureGrowth limits the bytes that are added to a capture until its end, which never comes if its backup is killed.
	maxCaptureGrowth = 64 << 20
)

var errNoCapture = status.Error(codes.FailedPrecondition, "the scheduler has dropped the backup's copy of the jobs, as it does when its leader changes: back up again")

// A capture has the entries of one namespace for a backup, as backupapi.BeginCapture describes. The engine's lock guards it.
type capture struct {
	id string
	// entries has the newest definition of each key, with the progress that it had first.
	entries map[string]entry
	growth  int
	// hasEnded says that entries no longer changes. sorted has its keys from the first list on.
	hasEnded bool
	sorted   []string
}

func (s *Scheduler) registerCaptures(server grpc.ServiceRegistrar) {
	schedulerapi.Register(server,
		schedulerapi.Unary(backupapi.BeginCapture, s.beginCapture),
		schedulerapi.Unary(backupapi.EndCapture, s.endCapture),
		schedulerapi.Unary(backupapi.ListCapture, s.listCapture),
	)
}

// backupOf returns the engine if the caller is the backup of a namespace.
func (s *Scheduler) backupOf(ctx context.Context, namespace string) (*engine, error) {
	if err := s.authorize(ctx, namespace, backupapi.AppID); err != nil {
		return nil, err
	}
	return s.serving(ctx)
}

func (s *Scheduler) beginCapture(ctx context.Context, call backupapi.CaptureCall) (none struct{}, _ error) {
	e, err := s.backupOf(ctx, call.Namespace)
	if err != nil {
		return none, err
	}
	jobs := schedulerapi.Prefix(schedulerapi.Job, call.Namespace)
	c := &capture{id: call.ID, entries: make(map[string]entry)}
	e.mu.Lock()
	e.captures[namespaceOf(jobs)] = c
	e.mu.Unlock()
	time.AfterFunc(captureLife, func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		maps.DeleteFunc(e.captures, func(_ string, other *capture) bool { return other.id == call.ID })
	})
	// A job that ends before the scan reaches it has had its effects before the backup takes any snapshot.
	for _, prefix := range []string{jobs, schedulerapi.Prefix(schedulerapi.Reminder, call.Namespace)} {
		for job := range e.scan(prefix, "") {
			e.mu.Lock()
			if _, isNewer := c.entries[job.key]; !isNewer && !c.hasEnded {
				c.entries[job.key] = *job
			}
			e.mu.Unlock()
		}
	}
	return none, nil
}

// addToCapture notes a job that a client has stored. The caller holds the lock.
func (e *engine) addToCapture(job *entry) {
	if len(e.captures) == 0 {
		return
	}
	c := e.captures[namespaceOf(job.key)]
	if c == nil || c.hasEnded {
		return
	}
	c.entries[job.key] = *job
	c.growth += job.size()
	if c.growth > maxCaptureGrowth {
		delete(e.captures, namespaceOf(job.key))
	}
}

// The caller of captureOf holds the lock.
func (e *engine) captureOf(call backupapi.CaptureCall) (*capture, error) {
	c := e.captures[namespaceOf(schedulerapi.Prefix(schedulerapi.Job, call.Namespace))]
	if c == nil || c.id != call.ID {
		return nil, errNoCapture
	}
	return c, nil
}

func (s *Scheduler) endCapture(ctx context.Context, call backupapi.CaptureCall) (none struct{}, _ error) {
	e, err := s.backupOf(ctx, call.Namespace)
	if err != nil {
		return none, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	c, err := e.captureOf(call)
	if err == nil {
		c.hasEnded = true
	}
	return none, err
}

func (s *Scheduler) listCapture(ctx context.Context, call backupapi.CaptureCall) (page stateapi.EntriesPage, _ error) {
	e, err := s.backupOf(ctx, call.Namespace)
	if err != nil {
		return page, err
	}
	e.mu.Lock()
	found, err := e.captureOf(call)
	if err != nil || !found.hasEnded {
		e.mu.Unlock()
		return page, errNoCapture
	}
	c := *found
	e.mu.Unlock()
	if c.sorted == nil { // Sorting under the lock would delay all firings.
		c.sorted = slices.Sorted(maps.Keys(c.entries))
		e.mu.Lock()
		found.sorted = c.sorted
		e.mu.Unlock()
	}
	return appEntries{Owner: call.Owner, engine: e, ofAllApps: true}.list(c.scan, call.After), nil
}

// scan is engine.scan for the entries of a capture that has ended.
func (c *capture) scan(prefix, after string) iter.Seq[*entry] {
	return func(yield func(*entry) bool) {
		first, _ := slices.BinarySearch(c.sorted, max(prefix, after+"\x00"))
		for _, key := range c.sorted[first:] {
			if !strings.HasPrefix(key, prefix) || !yield(new(c.entries[key])) {
				return
			}
		}
	}
}
