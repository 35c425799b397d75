package admission

import (
	"context"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/runtime/memory"
)

// Hold counts the memory of the request of ctx while it waits for a target, such as "the actor Cart/1". It does not block.
// The caller calls release once, when the wait has ended. The only error is a *BusyError, which ends with the advice.
// Stored work is never refused, because its source limits it.
func Hold(ctx context.Context, target, advice string) (release func(), err error) {
	r := requestOf(ctx)
	if r == nil {
		return func() {}, nil
	}
	release, fits := r.Memory.Hold(target)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !fits && !r.begun {
		release()
		return nil, errMemory(target, advice)
	}
	return release, nil
}

func errMemory(target, advice string) *BusyError {
	return &BusyError{Reason: fmt.Sprintf("its memory is full of requests that wait for %s: %s", target, advice), forMemory: true}
}

// Outlive is for a call whose driver may go on after ctx has ended. The request's body then counts until returned is
// called, although the request has ended.
func (s Slot) Outlive(ctx context.Context) (returned func()) {
	return s.request.Memory.HoldAfter(ctx, s.queue.target)
}

// Receive waits until the request of ctx may have so many more bytes in memory, and then calls read, which returns how
// many it has got. share is memory.Requests or memory.Responses, and kind names requests that wait in order. The only
// error is a *BusyError, if ctx ends or the memory is still full after MaxWait, and then read has not run.
func Receive(ctx context.Context, share memory.Share, kind string, bytes int64, read func() int64) error {
	r := requestOf(ctx)
	if r == nil {
		read()
		return nil
	}
	const advice = "retry later, or raise the memory limit"
	endWait, err := Hold(ctx, kind, advice)
	if err != nil {
		return err
	}
	defer endWait()
	if received := r.Memory.Receive(ctx, share, kind, bytes, MaxWait, read); !received {
		return errMemory(kind, advice)
	}
	return nil
}
