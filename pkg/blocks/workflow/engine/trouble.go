package engine

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

const (
	// Work that has failed warnAfter times in a row is logged, at most once in warnEvery, and maxWarnings such lines in all.
	warnAfter   = 2
	warnEvery   = time.Minute
	maxWarnings = 20
	// maxTroubles limits the result of Engine.Troubles.
	maxTroubles = 1000
)

// Trouble is something that an instance tries again and again.
type Trouble struct {
	// EventID identifies the step, such as a child. It is nil for the instance's own turns and writes, for its
	// result on the way to its parent, for the termination of a child, and for a lifecycle event.
	EventID *int32 `json:"eventId,omitempty"`
	// Error says why the last attempt has failed, and Since is the time of the first.
	Error string    `json:"error"`
	Since time.Time `json:"since"`
	// Remedy is empty if the sidecar tries again by itself.
	Remedy string `json:"remedy,omitempty"`
}

type trouble struct {
	Trouble
	attempts int
	warned   time.Time
}

// troubleKey names the work of an instance. The id is empty for work of the whole app, such as a scan.
type troubleKey struct {
	id   string
	work workKey
}

// troubleLog has all that the engine and its recovery keep trying. It is safe for concurrent use.
type troubleLog struct {
	opts     *Options
	warnings *rate.Limiter

	mu    sync.Mutex
	byKey map[troubleKey]*trouble
}

// record notes the result of an attempt. A success ends the trouble.
func (l *troubleLog) record(id string, work workKey, err error) {
	key := troubleKey{id, work}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		delete(l.byKey, key)
		return
	}
	t := l.byKey[key]
	if t == nil {
		t = &trouble{Trouble: Trouble{Since: l.opts.Clock.Now()}}
		if work.kind == workCreateChild || work.kind == workRaiseEvent {
			t.EventID = &work.id
		}
		l.byKey[key] = t
	}
	t.Error = err.Error()
	t.attempts++
	persistent := t.attempts >= warnAfter
	if errors.Is(err, ErrNoWorker) { // Each restart of an app causes that for a while.
		persistent = l.opts.Clock.Now().Sub(t.Since) >= symptom.Patience
	}
	if persistent && time.Since(t.warned) > warnEvery && l.warnings.Allow() {
		t.warned = time.Now()
		l.opts.Log.Warn("a workflow instance cannot go on, and tries again", "instance", id, "error", err)
	}
}

// report records the result of an attempt of the instance. An instance that has been removed has no troubles.
func (s *scope) report(work workKey, err error) {
	if s.ctx.Err() != nil {
		err = nil
	}
	s.engine.troubles.record(s.id, work, err)
}

// lastError returns the error of the instance's last attempt at some work, or "".
func (s *scope) lastError(work workKey) string {
	l := &s.engine.troubles
	l.mu.Lock()
	defer l.mu.Unlock()
	if t := l.byKey[troubleKey{s.id, work}]; t != nil {
		return t.Error
	}
	return ""
}

// troublesOf returns the troubles of the matching instances, and those of some instances' activities.
func (e *Engine) troublesOf(matches func(id string) bool, withActivities []string) map[string][]Trouble {
	found := make(map[string][]Trouble)
	for _, id := range withActivities {
		for _, s := range e.opts.Activities.Unfinished(id) {
			if s.Err != nil && s.Replica == "" {
				found[id] = append(found[id], Trouble{EventID: &s.TaskID, Error: s.Err.Error(), Since: s.Since})
			}
		}
	}
	e.troubles.mu.Lock()
	defer e.troubles.mu.Unlock()
	for key, t := range e.troubles.byKey {
		if matches(key.id) {
			found[key.id] = append(found[key.id], t.Trouble)
		}
	}
	return found
}

// Retrying returns the instances that have been failing at something since before a time, each with one such trouble.
// Work of the whole app has the id "". Work that only waits for a concurrency limit does not count.
func (e *Engine) Retrying(before time.Time) map[string]Trouble {
	e.mu.Lock()
	inMemory := slices.Collect(maps.Keys(e.instances))
	e.mu.Unlock()
	found := make(map[string]Trouble)
	for id, all := range e.troublesOf(func(string) bool { return true }, inMemory) {
		if i := slices.IndexFunc(all, func(t Trouble) bool { return t.Since.Before(before) }); i >= 0 {
			found[id] = all[i]
		}
	}
	return found
}

// serveTroubles serves methodTroubles. It does not wait for the instance, which may be stuck.
func (e *Engine) serveTroubles(id string) (proto.Message, error) {
	all := e.troublesOf(func(other string) bool { return other == id }, []string{id})[id]
	all = append(all, e.waitsOf(id)...)
	if d, ok := e.opts.Workers.Delayed(id); ok {
		all = append(all, Trouble{Error: d.Why, Since: d.Since, Remedy: d.Remedy})
	}
	slices.SortFunc(all, func(a, b Trouble) int { return a.Since.Compare(b.Since) })
	data, err := json.Marshal(all[:min(len(all), maxTroubles)])
	return wrapperspb.Bytes(data), err
}

// Troubles returns what an instance keeps trying, the oldest first. That includes its activities.
func (e *Engine) Troubles(ctx context.Context, id string) (all []Trouble, err error) {
	var data wrapperspb.BytesValue
	if err := e.call(ctx, address{id: id}, methodTroubles, nil, &data); err != nil {
		return nil, err
	}
	err = json.Unmarshal(data.GetValue(), &all)
	return all, err
}
