package engine

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

const (
	// The log names what has failed warnAfter times in a row, once in warnEvery for each instance.
	warnAfter, warnEvery = 2, time.Minute
	// maxTroubles limits the result of Engine.Troubles.
	maxTroubles = 1000
)

// Trouble is something that an instance tries again and again.
type Trouble struct {
	// EventID is that of the step, such as a child. It is nil for the instance's own turns and writes, and for its
	// result on the way to its parent.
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

// troubled records a failed attempt.
func (in *instance) troubled(key effectKey, err error) {
	e := in.e
	e.mu.Lock()
	t := in.troubles[key]
	if t == nil {
		t = &trouble{Trouble: Trouble{Since: e.o.Clock.Now()}}
		if key.verb != owning && key.verb != reporting {
			t.EventID = &key.id
		}
		if in.troubles == nil {
			in.troubles = make(map[effectKey]*trouble)
		}
		in.troubles[key] = t
	}
	t.Error = err.Error()
	t.attempts++
	warn := (t.attempts >= warnAfter || errors.Is(err, ErrNoWorker)) && time.Since(in.warned) > warnEvery && !in.removed
	if warn {
		in.warned = time.Now()
	}
	e.mu.Unlock()
	if warn {
		e.o.Log.Warn("a workflow instance cannot go on, and tries again", "instance", in.id, "error", err)
	}
}

func (in *instance) resolved(key effectKey) {
	in.e.mu.Lock()
	defer in.e.mu.Unlock()
	delete(in.troubles, key)
}

// troublesOf returns the troubles of an instance that this sidecar has in memory.
func (e *Engine) troublesOf(id string) []Trouble {
	var all []Trouble
	e.mu.Lock()
	if in := e.instances[id]; in != nil {
		for _, t := range in.troubles {
			all = append(all, t.Trouble)
		}
	}
	e.mu.Unlock()
	return all
}

// troubles answers methodTroubles. It does not wait for the instance, which may be stuck.
func (e *Engine) troubles(id string) (proto.Message, error) {
	all := e.troublesOf(id)
	if d, ok := e.o.Workers.Delayed(id); ok {
		all = append(all, Trouble{Error: d.Why, Since: d.Since, Remedy: d.Remedy})
	}
	for _, s := range e.o.Activities.Unfinished(id) {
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
