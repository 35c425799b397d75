package replay

import (
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
)

// maxLost is for how many steps with a changed input the recorded input is remembered, to detect reordered steps later. It
// bounds the memory that a sidecar keeps for an instance.
const maxLost = 100

// seed is the seed of this package's hashes. It can differ between processes, because the hashes are never stored or
// sent.
var seed = maphash.MakeSeed()

// Comparison compares the responses of one worker with one history, including the inputs and target apps of the steps.
// The zero value is ready to use. It is not safe for concurrent use.
//
// No SDK compares inputs. So code that swaps pay(A) and pay(B) replays without an error, and each call gets the other's
// result. Such a swap can span turns: call Add for each checkpoint in order, and then Moved.
type Comparison struct {
	history history
	copied  copiedPart
	// same has the steps whose input and target app equal the recorded ones. changed has the other steps, with inputs in
	// canonical JSON.
	same, changed []recorded
}

// recorded is an activity or a child workflow in the history, with its recorded call (was) and its call in the replay
// (now).
type recorded struct {
	Step
	at, position int
	was, now     call
}

// Change is a step whose input or target app differs from the recorded one.
type Change struct {
	Step
	// Position is the step's place in the history: 1 for the first step.
	Position int
	// Difference has excerpts of the recorded and the new call, such as `{"amount":5} → {"amount":7}`. It can contain
	// sensitive data.
	Difference string
	// Stamp says that the inputs differ only in times and UUIDs, or in the instance ID of a rerun.
	Stamp bool

	// now is a hash of the whole new call, so that two Changes are unequal even if they differ only outside the excerpt.
	now uint64
}

// Add compares a worker's response with a checkpoint, like Checkpoint.Compare. It also remembers the steps' inputs for
// Changes, Moved and Lost.
func (c *Comparison) Add(point Checkpoint, response *protos.WorkflowResponse) *Mismatch {
	if c.history == nil {
		c.history = point.history
		c.copied = point.history.copiedPart()
	}
	return point.compare(response, func(at int, a *protos.WorkflowAction) {
		e := c.history[at]
		was, ok := callOfEvent(e)
		if !ok {
			return
		}
		r := recorded{stepOfAction(a), at, point.before + at - len(point.Past) + 1, was, callOfAction(a, e.GetRouter().GetSourceAppID())}
		if r.was != r.now {
			r.was, r.now = r.was.canonical(), r.now.canonical()
		}
		if r.was == r.now {
			c.same = append(c.same, r)
		} else {
			c.changed = append(c.changed, r)
		}
	})
}

// Changes returns the steps whose input or target app has changed, except those that Copied returns. Each activity or
// child name appears at most twice: with its first change in only times and UUIDs, and with its first other change.
func (c *Comparison) Changes() (all []Change) {
	for _, r := range c.changed {
		if c.copied.explains(r) {
			continue
		}
		stamp := r.was.masked() == r.now.masked() && !isStored(r.now.input)
		if !slices.ContainsFunc(all, func(other Change) bool { return other.Step == r.Step && other.Stamp == stamp }) {
			all = append(all, r.change(stamp))
		}
	}
	return all
}

// Copied returns the steps that a rerun has copied from its original instance, and whose inputs differ only in UUIDs or
// the instance ID. That is expected, because a rerun has new IDs. To rule out random UUIDs, check that two replays give
// equal results.
func (c *Comparison) Copied() (all []Change) {
	for _, r := range c.changed {
		if c.copied.explains(r) {
			all = append(all, r.change(true))
		}
	}
	return all
}

func (r recorded) change(stamp bool) Change {
	return Change{r.Step, r.position, difference(r.was, r.now), stamp, maphash.Comparable(seed, r.now)}
}

// Loops reports whether the history calls one activity or child with different inputs or targets, as a loop over a
// collection does.
func (c *Comparison) Loops() bool {
	first := make(map[Step]call)
	for _, r := range slices.Concat(c.same, c.changed) {
		if was, ok := first[r.Step]; ok && was != r.was {
			return true
		}
		first[r.Step] = r.was
	}
	return false
}

// views are the three ways to compare calls when looking for an input that has moved to another step: exactly, ignoring
// the target app, and ignoring times and UUIDs.
var views = [...]func(call) call{
	func(c call) call { return c },
	func(c call) call { return call{input: c.input} },
	call.masked,
}

// exactViews is the number of leading entries of views that compare the input exactly, including times and UUIDs.
const exactViews = 2

// key is a map key for a step's name and call. view is the index of the function in views that has normalized the call.
type key struct {
	view int
	step Step
	call call
}

// Moved returns a mismatch if the replay gives a step the recorded input of another step whose own input has changed
// too, as when pay(A), pay(B) becomes pay(B), pay(C). Steps with different names often share an input, such as an order
// ID, so between those only a full swap counts.
func (c *Comparison) Moved() *Mismatch {
	for _, view := range views {
		type exchange struct{ was, now call }
		var (
			changed   []recorded
			owners    = make(map[key]int)
			exchanges = make(map[exchange]int)
		)
		for _, r := range c.changed {
			if r.was, r.now = view(r.was), view(r.now); r.was != r.now {
				changed = append(changed, r)
				owners[key{step: r.Step, call: r.was}], exchanges[exchange{r.was, r.now}] = r.position, r.position
			}
		}
		for _, r := range changed {
			owner, moved := owners[key{step: r.Step, call: r.now}]
			if !moved {
				owner, moved = exchanges[exchange{r.now, r.was}]
			}
			if moved && !r.onlyLater() {
				m := c.history.changed(r.at, r.Step)
				m.Cause, m.Detail = InputMoved, fmt.Sprintf("now has the recorded input of step %d", owner)
				return m
			}
		}
	}
	return nil
}

// onlyLater reports whether a step's input differs from the recorded one only by later times. That is no reordering:
// code that passed May 1 and May 2 as today and tomorrow passes May 2 and May 3 a day later. A real reordering is still
// found, because it gives some step an earlier date.
func (r recorded) onlyLater() bool {
	return r.now.input > r.was.input && r.was.withoutTimes() == r.now.withoutTimes()
}

// Lost has hashes of the recorded inputs that their steps did not get in a replay. If a future step of the same name
// gets such an input, the steps were reordered. Lost is small and immutable, and its zero value is empty.
//
// The old code might have given that future step the same input, and no history can tell. So Lost needs more evidence
// than Moved: the input must match exactly, and the original step's input must have changed by more than added fields or
// a later time.
type Lost struct {
	workflow, app string
	// positions maps the hash of a step's name and recorded input to that step's place in the history, from 1.
	positions map[uint64]int
}

// Lost returns the recorded inputs of the last maxLost changed steps, so that future turns can be searched for them. It
// omits an input that an unchanged step of the same name also has.
func (c *Comparison) Lost() Lost {
	if len(c.changed) == 0 {
		return Lost{}
	}
	l := Lost{c.history.workflow(), c.history[c.changed[0].at].GetRouter().GetSourceAppID(), make(map[uint64]int)}
	names := make(map[Step]bool)
	for _, r := range c.changed[max(0, len(c.changed)-maxLost):] {
		if r.onlyLater() || r.now.extends(r.was) || c.copied.explains(r) {
			continue
		}
		names[r.Step] = true
		for n, view := range views[:exactViews] {
			if was := view(r.was); was != view(r.now) {
				l.positions[maphash.Comparable(seed, key{n, r.Step, was})] = r.position
			}
		}
	}
	for _, r := range c.same {
		if names[r.Step] {
			for _, hash := range hashes(r.Step, r.was) {
				delete(l.positions, hash)
			}
		}
	}
	return l
}

// Find returns a mismatch if a worker begins a new step with an input that the history records for an earlier step, whose
// own input has changed. The code has then reordered the steps.
func (l Lost) Find(response *protos.WorkflowResponse) *Mismatch {
	if len(l.positions) == 0 {
		return nil
	}
	for _, a := range sorted(response) {
		step := stepOfAction(a)
		for _, hash := range hashes(step, callOfAction(a, l.app)) {
			if position, ok := l.positions[hash]; ok {
				return &Mismatch{Cause: InputMoved, Workflow: l.workflow, Position: position, Was: step, Now: step,
					Detail: "has another input, and a later step now has the recorded one"}
			}
		}
	}
	return nil
}

func hashes(step Step, c call) (all [exactViews]uint64) {
	c = c.canonical()
	for n, view := range views[:exactViews] {
		all[n] = maphash.Comparable(seed, key{n, step, view(c)})
	}
	return all
}

// Digest is a hash of a worker's responses, which shows whether two replays in this process did the same. It covers the
// steps, their target apps, their inputs without times and UUIDs, and the final status. The zero value covers no
// response.
type Digest uint64

// Add returns the digest extended by one more response.
func (d Digest) Add(response *protos.WorkflowResponse) Digest {
	type link struct {
		previous Digest
		step     Step
		call     call
		status   protos.OrchestrationStatus
	}
	for _, a := range sorted(response) {
		d = Digest(maphash.Comparable(seed, link{d, stepOfAction(a), callOfAction(a, "").canonical().masked(), a.GetCompleteWorkflow().GetWorkflowStatus()}))
	}
	return d
}
