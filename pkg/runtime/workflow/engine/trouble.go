package engine

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const (
	// Work that has failed warnAfter times in a row is logged, at most once in warnEvery for each instance.
	warnAfter = 2
	warnEvery = time.Minute
	// maxTroubles limits the result of Engine.Troubles.
	maxTroubles = 1000
)

// Trouble is something that an instance tries again and again.
type Trouble struct {
	// EventID is that of the step, such as a child. It is nil for the instance's own turns and writes, for its
	// result on the way to its parent, for the termination of a child, and for a lifecycle event.
	EventID *int32 `json:"eventId,omitempty"`
	// Error is that of the last attempt, and Since the time of the first.
	Error string    `json:"error"`
	Since time.Time `json:"since"`
	// Remedy is empty if the sidecar tries again by itself.
	Remedy string `json:"remedy,omitempty"`
}

type trouble struct {
	Trouble
	attempts int
}

// troubleLog has what an instance keeps trying. It is safe for concurrent use.
type troubleLog struct {
	*scope

	mu     sync.Mutex
	byKey  map[workKey]*trouble
	warned time.Time
}

// add records a failed attempt.
func (l *troubleLog) add(key workKey, err error) {
	l.mu.Lock()
	t := l.byKey[key]
	if t == nil {
		t = &trouble{Trouble: Trouble{Since: l.engine.opts.Clock.Now()}}
		if key.kind == workCreateChild || key.kind == workRaiseEvent {
			t.EventID = &key.id
		}
		if l.byKey == nil {
			l.byKey = make(map[workKey]*trouble)
		}
		l.byKey[key] = t
	}
	t.Error = err.Error()
	t.attempts++
	persistent := t.attempts >= warnAfter || errors.Is(err, ErrNoWorker)
	warn := persistent && time.Since(l.warned) > warnEvery && l.ctx.Err() == nil
	if warn {
		l.warned = time.Now()
	}
	l.mu.Unlock()
	if warn {
		l.engine.opts.Log.Warn("a workflow instance cannot go on, and tries again", "instance", l.id, "error", err)
	}
}

func (l *troubleLog) resolve(key workKey) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.byKey, key)
}

// lastError returns the error of the last failed attempt at some work, or "".
func (l *troubleLog) lastError(key workKey) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if t := l.byKey[key]; t != nil {
		return t.Error
	}
	return ""
}

func (l *troubleLog) list() (all []Trouble) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, t := range l.byKey {
		all = append(all, t.Trouble)
	}
	return all
}

// troublesOf returns the troubles of an instance that this sidecar has in memory.
func (e *Engine) troublesOf(id string) []Trouble {
	e.mu.Lock()
	defer e.mu.Unlock()
	if in := e.instances[id]; in != nil {
		return in.troubles.list()
	}
	return nil
}

// serveTroubles answers methodTroubles. It does not wait for the instance, which may be stuck.
func (e *Engine) serveTroubles(id string) (proto.Message, error) {
	all := e.troublesOf(id)
	if d, ok := e.opts.Workers.Delayed(id); ok {
		all = append(all, Trouble{Error: d.Why, Since: d.Since, Remedy: d.Remedy})
	}
	for _, s := range e.opts.Activities.Unfinished(id) {
		if s.Err != nil && s.Replica == "" {
			all = append(all, Trouble{EventID: &s.TaskID, Error: s.Err.Error(), Since: s.Since})
		}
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
