package activity

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/runtime/memory/budget"
)

// Two budgets bound the payloads at an owner. Waiting tasks keep their inputs while these fit into the first, and
// otherwise read them again from the history. The second is for transfers: those reads, and the deliveries of results.
// While transfers wait, no task with their name is sent, so activities run no faster than the store takes their results.

const (
	// nameShares gives each activity 1/32 of the budgets of transfers and runs, even if other activities fill them.
	nameShares = 32
	// transferOverhead is added to the size of a transfer, in bytes.
	transferOverhead = 8 << 10
	// A task keeps an input of up to smallInput bytes in any case, because the task itself is about as large.
	smallInput = 512
)

// errNoInput means that a task cannot run, because a restore or another sidecar has removed it from the history.
var errNoInput = errors.New("the history no longer has the activity")

// stowInput counts the input of a task that begins to wait, or drops it if the budget is full. The caller holds mu.
func (d *dispatcher) stowInput(s *start) {
	if s.inputBytes > 0 || d.o.Reread == nil {
		return
	}
	size := len(s.task.Event.GetTaskScheduled().GetInput().GetValue()) + proto.Size(s.task.PropagatedHistory)
	if size <= smallInput {
		return
	}
	s.inputBytes = int32(size)
	if d.inputBytes+int64(size) <= d.maxInputBytes || s.missedSlot() {
		d.inputBytes += int64(size)
		return
	}
	bare := *s.task
	bare.Event = proto.CloneOf(bare.Event)
	bare.Event.GetTaskScheduled().Input = nil
	bare.PropagatedHistory = nil
	s.task = &bare
	s.lacksInput = true
}

// missedSlot reports whether a task's reservation may have expired while its input was reread, as when the read takes 3 s
// and keepReserved is 2 s. The task then keeps its input and its place in the queue, or it would never run while the store
// is slow.
func (s *start) missedSlot() bool { return s.tries != nil && s.tries.rereadInSlot }

// uncountInput reverses stowInput for a task that has kept its input. The caller holds mu.
func (d *dispatcher) uncountInput(s *start) {
	if !s.lacksInput {
		d.inputBytes -= int64(s.inputBytes)
		s.inputBytes = 0
	}
}

// restoreInput gives a task the input that stowInput has dropped. It runs on the task's goroutine.
func (d *dispatcher) restoreInput(ctx context.Context, s *start, inSlot bool) error {
	if !s.lacksInput {
		return nil
	}
	permit, err := d.transfers.Acquire(ctx, classOf(s.task.name()), s.group.id, transferOverhead+int64(s.inputBytes))
	if err != nil {
		return err
	}
	defer permit.Release()
	read, err := d.o.Reread(ctx, s.group.id, s.executionID, s.taskID)
	if err != nil {
		return fmt.Errorf("read the input of the activity: %w", err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	read = cmp.Or(s.kept, read)
	if read == nil {
		return errNoInput
	}
	whole := *s.task
	whole.Event = read.GetHistoryEvent()
	whole.PropagatedHistory = read.GetPropagatedHistory()
	s.task = &whole
	s.lacksInput = false
	s.inputBytes = 0
	s.tries.rereadInSlot = inSlot
	return nil
}

// keepInputs implements Runner.KeepInputs.
func (d *dispatcher) keepInputs(instanceID string, read func(executionID string, taskID int32) (*protos.ActivityInvocation, error)) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	g := d.instances[instanceID]
	if g == nil {
		return nil
	}
	for _, s := range g.starts {
		isSmall := !s.hasGoroutine() && s.inputBytes == 0
		if s.kept != nil || isSmall {
			continue
		}
		kept, err := read(s.executionID, s.taskID)
		if err != nil {
			return err
		}
		s.kept = kept
	}
	return nil
}

func classOf(activity string) budget.Class { return budget.Class{Name: activity} }

// awaitTransfers waits until the waiting transfers of an activity have begun. It returns false once ctx has ended.
func (d *dispatcher) awaitTransfers(ctx context.Context, activity string) bool {
	permit, err := d.transfers.Acquire(ctx, classOf(activity), "", 1)
	permit.Release()
	return err == nil
}
