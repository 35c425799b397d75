// Package sdkmock turns the responses of a workflow worker of the Go SDK into those of other SDKs.
//
// The Go SDK replays a history that lacks the waits without a timeout, because its own earlier versions wrote such
// histories. But it passes over only one such wait between two steps. Unlike the other SDKs, it does not ignore a timeout
// that fires after its event, so a workflow must not await that wait, or another one of its name, at that time.
package sdkmock

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
)

// JavaScript changes a response so that a wait without a timeout has no timer, and no timer says what it is for.
func JavaScript(turn *protos.WorkflowResponse) {
	omitEndlessWaits(turn)
	for _, action := range turn.GetActions() {
		if timer := action.GetCreateTimer(); timer != nil {
			timer.Origin, timer.Name = nil, nil
		}
	}
}

// DotNet changes a response into that of the .NET SDK 1.19:
//
//   - A wait without a timeout has no timer. An event still goes to the oldest wait.
//   - Timers have an origin, but no name.
//   - Each attempt of an activity has a new execution ID, and each pause names that of the first attempt.
//   - A version is reported only together with patches.
func DotNet(turn *protos.WorkflowResponse) {
	omitEndlessWaits(turn)
	for _, action := range turn.GetActions() {
		// The Go SDK passes the ID of a failed attempt on to the pause and to the next attempt.
		if attempt := action.GetScheduleTask(); attempt != nil {
			call, _, isRetry := strings.Cut(attempt.GetTaskExecutionId(), "#")
			attempt.TaskExecutionId = call + "#first"
			if isRetry {
				attempt.TaskExecutionId = fmt.Sprint(call, "#", action.GetId())
			}
		}
		if pause := action.GetCreateTimer().GetActivityRetry(); pause != nil {
			call, _, _ := strings.Cut(pause.GetTaskExecutionId(), "#")
			pause.TaskExecutionId = call + "#first"
		}
		if timer := action.GetCreateTimer(); timer != nil {
			if event, ok := strings.CutPrefix(timer.GetName(), bufferedPrefix); ok {
				timer.Origin = &protos.CreateTimerAction_ExternalEvent{ExternalEvent: &protos.TimerOriginExternalEvent{Name: event}}
			}
			timer.Name = nil
		}
	}
	if len(turn.GetVersion().GetPatches()) == 0 {
		turn.Version = nil
	}
}

// bufferedPrefix begins the name of a timer that DotNet turns into the timeout of a wait.
const bufferedPrefix = "buffered "

// DotNetWait is WaitForSingleEvent for a worker that uses DotNet. A wait with a timeout creates its timer even if it
// takes the event from the buffer.
func DotNetWait(ctx *task.WorkflowContext, event string, timeout time.Duration) task.Task {
	buffered := ctx.WaitForSingleEvent(event, 0)
	if buffered.Await(nil) != nil {
		return ctx.WaitForSingleEvent(event, timeout)
	}
	if timeout > 0 {
		ctx.CreateTimer(timeout, task.WithTimerName(bufferedPrefix+event))
	}
	return buffered
}

func omitEndlessWaits(turn *protos.WorkflowResponse) {
	slices.SortFunc(turn.Actions, func(a, b *protos.WorkflowAction) int { return int(a.GetId() - b.GetId()) })
	var kept []*protos.WorkflowAction
	for i, action := range turn.Actions {
		if action.GetCreateTimer().GetFireAt().AsTime().Year() == 9999 {
			continue
		}
		action.Id -= int32(i - len(kept))
		kept = append(kept, action)
	}
	turn.Actions = kept
}
