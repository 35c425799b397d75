package replay

import (
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
)

// maxLost limits the steps of a Lost, which a sidecar keeps in memory between turns.
const maxLost = 100

// seed is that of all hashes. They are never stored or sent.
var seed = maphash.MakeSeed()

// Comparison compares the answers of one worker with one history, including the inputs and target apps of the steps.
// Its zero value is ready. It is not safe for concurrent use.
//
// No SDK compares inputs. So code that swaps two calls of one activity replays without an error, and takes each result
// for the other. That cannot be seen in one turn: call Add for the checkpoints in their order, and then Moved.
type Comparison struct {
	history history
	copied  copiedPart
	// same has the steps that get what they have got, and changed the others, whose calls are canonical.
	same, changed []recorded
}

// recorded is an activity or a child of the history, with the call that the code makes now.
type recorded struct {
	Step
	at, position int
	was, now     call
}

// Change is a step whose input or target app differs from the recorded one.
type Change struct {
	Step
	// Position counts the steps of the history from 1.
	Position int
	// Difference shows a short part of both. It has the app's data.
	Difference string
	// Stamp says that only times and UUIDs differ.
	Stamp bool

	// now is the hash of the whole new call.
	now uint64
}

// Add returns what Checkpoint.Compare does, and notes the inputs of the checkpoint's steps.
func (c *Comparison) Add(point Checkpoint, answer *protos.WorkflowResponse) *Mismatch {
	if c.history == nil {
		c.history = point.history
		c.copied = point.history.copiedPart()
	}
	return point.compare(answer, func(at int, a *protos.WorkflowAction) {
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

// Changes returns, for each name, the first step that differs only in times and UUIDs, and the first that differs in more.
// It leaves out the steps of Copied.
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

// Copied returns the steps that a rerun has copied, and whose changes its new IDs can explain. A random UUID looks the
// same, but only deterministic code gets equal values in every replay.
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

// Loops reports whether two steps of one name have got different calls, as they do in a loop over a collection.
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

// views are the ways in which a call is recognized at another step: as it is, although its target has changed too, and
// although it has a new time or UUID.
var views = [...]func(call) call{
	func(c call) call { return c },
	func(c call) call { return call{input: c.input} },
	call.masked,
}

// exactViews is the number of views that keep the whole input.
const exactViews = 2

// key identifies a call of a step in one view.
type key struct {
	view int
	step Step
	call call
}

// Moved returns a mismatch if a step now gets the recorded input of another step, which in turn gets something else.
// Steps of different names often share an input, so those must have exchanged theirs.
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

// onlyLater reports whether only the times in a call have advanced. By that, a step for "today" gets yesterday's input
// of the step for "tomorrow". If dates are really reordered, some step gets an earlier one.
func (r recorded) onlyLater() bool {
	return r.now.input > r.was.input && r.was.withoutTimes() == r.now.withoutTimes()
}

// Lost has the recorded inputs that the code no longer gives to any step of the history. If a later step of the same name
// gets one, the input has moved there. Lost is small and immutable, and its zero value is empty.
//
// No history says what the old code would have given to that later step, perhaps the same input. So Lost takes less
// for a move than Moved does: only the exact input, of a step that has got more than a new time or further fields.
type Lost struct {
	workflow, app string
	// positions has the steps by the hashes of their keys.
	positions map[uint64]int
}

// Lost returns the inputs that the latest changed steps have lost.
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

// Find returns a mismatch if an answer to the whole history begins a step with a lost input.
func (l Lost) Find(answer *protos.WorkflowResponse) *Mismatch {
	if len(l.positions) == 0 {
		return nil
	}
	for _, a := range sorted(answer) {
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

// Digest sums up the answers of a worker, to compare them with those of another replay in this program. It covers the
// steps with their target apps and inputs, without times and UUIDs, and how the workflow ends. Zero is that of no answer.
type Digest uint64

// Add returns the digest that also covers an answer.
func (d Digest) Add(answer *protos.WorkflowResponse) Digest {
	type link struct {
		previous Digest
		step     Step
		call     call
		status   protos.OrchestrationStatus
	}
	for _, a := range sorted(answer) {
		d = Digest(maphash.Comparable(seed, link{d, stepOfAction(a), callOfAction(a, "").canonical().masked(), a.GetCompleteWorkflow().GetWorkflowStatus()}))
	}
	return d
}
