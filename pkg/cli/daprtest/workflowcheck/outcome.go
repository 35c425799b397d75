package workflowcheck

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/history/workersdk"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// A random branch agrees with itself half of the time. So each process responds to a checkpoint several times: for the first
// instances that pass a place in the code, and wherever the response does not fit. The cost of a pass then depends on the
// size of the code, and not on the number of instances.
const (
	repetitions    = 10
	samplesPerPath = 4
)

// maxKept limits the encoded size of the histories that are read only once.
const maxKept = 8 << 20

// outcome is the result of one instance. Its zero value is a pass.
type outcome struct {
	mismatch replay.Mismatch
	changes  []replay.Change
	// ahead is the mismatch of a turn that the instance has yet to take, or nil.
	ahead *replay.Mismatch
	// example is how one replay differs from the history, if replays differ from each other.
	example string
	// version is the named version with which the instance has begun, or empty.
	version string
	// output is the end of the output of a worker that has hung or crashed.
	output []string
	// purged says that the instance has gone since it was listed.
	purged bool

	// The other fields are for the replay in the next process. execution and events identify the history, which may
	// grow meanwhile. mayLoopOverSet says that further processes are worth their time.
	execution      string
	events         int
	digest         replay.Digest
	copied         []replay.Change
	mayLoopOverSet bool
}

// settled reports whether another process cannot change the outcome.
func (o *outcome) settled() bool {
	return o.purged || isUnchecked(o.mismatch.Cause) || slices.Contains([]replay.Cause{hang, crash, replay.NotDeterministic}, o.mismatch.Cause)
}

// blamesCode reports whether the outcome says that the instance would break.
func (o *outcome) blamesCode() bool { return o.mismatch.Cause != "" && !isUnchecked(o.mismatch.Cause) }

// excusedBy returns the outcome of a failed replay that has lacked the app's data. The failure stays visible, because
// it may have another cause.
func (o *outcome) excusedBy(m *miss, workflow string) outcome {
	failure, _ := explain(o.mismatch, workersdk.SDK{}, false)
	if m.example != "" {
		failure = m.example + "; then " + failure
	}
	return outcome{mismatch: replay.Mismatch{Cause: m.cause, Workflow: workflow, Detail: m.detail}, example: failure, output: o.output}
}

// describe returns how the replay differs from the history, or "".
func (o *outcome) describe() string {
	switch {
	case o.mismatch.Cause != "" && o.mismatch.Cause != replay.InputMoved:
		return o.mismatch.String()
	case len(o.changes) == 0:
		return ""
	}
	i := slices.IndexFunc(o.changes, func(c replay.Change) bool { return !c.Stamp && (o.mismatch.Cause == "" || c.Step == o.mismatch.Was) })
	return describeChange(o.changes[max(i, 0)])
}

func describeChange(c replay.Change) string {
	return fmt.Sprintf("step %d (%s): %s", c.Position, c.Step, c.Difference)
}

func notDeterministic(workflow string, a, b outcome) outcome {
	if a.mismatch.Cause == "" && (b.mismatch.Cause != "" || len(b.changes) > len(a.changes)) {
		a, b = b, a
	}
	return outcome{mismatch: replay.Mismatch{Cause: replay.NotDeterministic, Workflow: workflow}, example: cmp.Or(a.describe(), b.describe())}
}

// replay sets the outcome of an instance, or compares it with that of an earlier process, unless the worker is lost.
func (c *checker) replay(ctx context.Context, n int) (lost, err error) {
	i, earlier := c.instances[n], &c.outcomes[n]
	h, err := c.read(ctx, n)
	switch code := sidecarapi.ErrorCode(err); {
	case code == workflowapi.CodeNotFound:
		earlier.purged = true
		return nil, nil
	case code != "":
		*earlier = outcome{mismatch: replay.Mismatch{Cause: unreadable, Workflow: i.Name, Detail: code}}
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("instance %q: %w", i.ID, err)
	}
	execution := workflowhistory.ProgressOf(h.Events).Started.GetExecutionStarted().GetWorkflowInstance().GetExecutionId()
	again := c.round > 0 && execution.GetValue() == earlier.execution && len(h.Events) >= earlier.events
	if again {
		h.Events = h.Events[:earlier.events]
	}
	o, lost := c.compare(i.Name, h.Events, func(past, events []*protos.HistoryEvent) (*protos.WorkflowResponse, error) {
		return c.worker.ask(&protos.WorkflowRequest{
			InstanceId: i.ID, ExecutionId: execution, PastEvents: past, NewEvents: events, PropagatedHistory: h.Propagated,
		}, c.TurnTimeout)
	})
	switch {
	case lost != nil:
		return lost, nil
	case !again || o.settled():
		o.execution, o.events = execution.GetValue(), len(h.Events)
		*earlier = o
	case o.digest != earlier.digest || o.mismatch.Cause != earlier.mismatch.Cause:
		*earlier = notDeterministic(i.Name, *earlier, o)
	default:
		earlier.addChanges(o)
	}
	return nil, nil
}

// addChanges adds what only a later process reveals: that a clock has advanced, or that a UUID in a step which a rerun
// has copied is random.
func (o *outcome) addChanges(later outcome) {
	random := slices.DeleteFunc(later.copied, func(c replay.Change) bool { return slices.Contains(o.copied, c) })
	for _, c := range slices.Concat(later.changes, random) {
		if !slices.ContainsFunc(o.changes, func(known replay.Change) bool { return known.Step == c.Step && known.Stamp == c.Stamp }) {
			o.changes = append(o.changes, c)
		}
	}
}

// read returns the history of an instance, and keeps it for the next process if there is room.
func (c *checker) read(ctx context.Context, n int) (History, error) {
	if h := c.kept[n]; h.Events != nil {
		return h, nil
	}
	h, err := c.instances[n].Read(ctx)
	size := proto.Size(&protos.WorkflowRequest{PastEvents: h.Events, PropagatedHistory: h.Propagated})
	if err == nil && c.bytesRead.Add(int64(size)) <= maxKept {
		c.kept[n] = h
	}
	return h, err
}

// compare replays a history in the current process. It fails only if ask fails.
func (c *checker) compare(workflow string, events []*protos.HistoryEvent, ask func(past, events []*protos.HistoryEvent) (*protos.WorkflowResponse, error)) (o outcome, lost error) {
	var (
		comparison replay.Comparison
		mismatch   *replay.Mismatch
		response   *protos.WorkflowResponse
		sampled    bool
	)
	points := replay.Checkpoints(events)
	for n, point := range points {
		if n == 0 {
			o.version = replay.Version(point.Past)
		}
		if response, lost = ask(point.Past, point.New); lost != nil {
			return o, lost
		}
		before := o.digest
		mismatch, o.digest = comparison.Add(point, response), before.Add(response)
		sample := c.takeSample(point.Path())
		sampled = sampled || sample
		for repeated := 1; repeated < repetitions && c.round < processes && (sample || mismatch != nil); repeated++ {
			other, lost := ask(point.Past, point.New)
			if lost != nil {
				return o, lost
			}
			if before.Add(other) != o.digest {
				return notDeterministic(workflow, outcomeAt(point, response), outcomeAt(point, other)), nil
			}
		}
		if mismatch != nil {
			break
		}
	}
	if mismatch == nil {
		mismatch = cmp.Or(comparison.Moved(), comparison.Lost().Find(response))
	}
	if mismatch != nil {
		o.mismatch = *mismatch
	}
	o.changes = comparison.Changes()
	o.copied = comparison.Copied()
	changed := slices.ContainsFunc(o.changes, func(c replay.Change) bool { return !c.Stamp })
	if mismatch == nil && changed && c.round == 0 && !c.needsResults.Load() {
		var err error
		if o.ahead, err = comparison.Lost().LookAhead(points[len(points)-1], response, ask); err != nil {
			c.needsResults.Store(true) // a hang or crash on invented results is no finding
		}
	}
	o.mayLoopOverSet = o.mismatch.Cause == replay.InputMoved || sampled && (changed || comparison.Loops())
	return o, nil
}

// outcomeAt returns the outcome of one response alone.
func outcomeAt(point replay.Checkpoint, response *protos.WorkflowResponse) (o outcome) {
	var comparison replay.Comparison
	if m := comparison.Add(point, response); m != nil {
		o.mismatch = *m
	}
	o.changes = comparison.Changes()
	return o
}

// takeSample reports whether a place in the code is still to be replayed repeatedly in this round.
func (c *checker) takeSample(path replay.Path) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.samples[path]++
	return c.samples[path] <= samplesPerPath
}
