package activity

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
	"github.com/hyperdapr/dapr/pkg/runtime/limiter"
)

// A replica enforces the limits for each key, but no task waits for them there, where it would hold the slots of other
// keys. The replica refuses the key, and its tasks stay in their owner's queue.

// refusal is the response to reserveKeyMethod for a key that is at a limit.
type refusal struct {
	Limit slots.Limit `json:"limit"`
	// Wait is the time until a rate has room, or 0 if that is not known.
	Wait time.Duration `json:"wait,omitempty"`
}

var errExpired = errors.New("the reservation of a slot has expired")

// boundedKey truncates a key to workflowkey.MaxBytes. The engine's keys are within that limit, but another caller's may
// not be.
func boundedKey(key string) string { return key[:min(len(key), workflowkey.MaxBytes)] }

func (e *executor) hasKeyLimits(name string) bool {
	return slices.ContainsFunc(e.o.Limits(name), func(l slots.Limit) bool { return l.PerKey })
}

// tryKey takes all permits of a key for an activity, or none.
func (e *executor) tryKey(ctx context.Context, name, key string) (permits limiter.Permits, _ *refusal, _ error) {
	for _, limit := range e.o.Limits(name) {
		if !limit.PerKey {
			continue
		}
		permit, until, err := e.o.Limiter.Try(ctx, limit.Semaphore(key))
		if permit != nil {
			permits = append(permits, permit)
			continue
		}
		permits.Release()
		if err != nil {
			return nil, nil, err
		}
		return nil, &refusal{limit, max(until.Sub(e.o.Clock.Now()), 0)}, nil
	}
	return permits, nil, nil
}

// reserveKey adds the permits of a key to a reservation, unless it returns a refusal.
func (e *executor) reserveKey(ctx context.Context, t ticket, key string) (*refusal, error) {
	permits, refused, err := e.tryKey(ctx, t.name, key)
	if refused != nil || err != nil {
		return refused, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	kept := e.reserved[t]
	if kept == nil || kept.keyAdmitted {
		permits.Release()
		return nil, errExpired
	}
	kept.permits.AddKey(key, permits)
	kept.keyAdmitted = true
	return nil, nil
}
