package replay

import (
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
)

// maxLost bounds the memory that a sidecar spends per instance on detecting reordered steps. When a replay gives steps
// other inputs than the history records, the sidecar remembers the recorded inputs of at most this many steps, and
// watches for those inputs in later steps.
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
	// lastAdded is the index in changed at which the steps of the last Add begin.
	lastAdded int
	// random has an item for each activity and child that AddRepeat has seen.
	random map[Step]randomPart
}

// recorded is an activity or a child workflow of the history, paired with its replay. was has the input and target app
// that the history records, and now has those that the current code passes.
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
	// Stamp is true if the recorded and the new input differ only in timestamps and UUIDs, or in the instance ID of a
	// rerun. Such a change is usually harmless.
	Stamp bool

	// now is a hash of the whole new call, so that two Changes are unequal even if they differ only outside the excerpt.
	now uint64
}

// Add returns a mismatch if a worker's response lacks the steps that the history records at a checkpoint. A changed
// input is no mismatch here: Add only collects the recorded and the new inputs, which Changes, Moved and Lost analyze.
func (c *Comparison) Add(point Checkpoint, response *protos.WorkflowResponse) *Mismatch {
	if c.history == nil {
		c.copied = point.history.copiedPart()
	}
	c.history = point.history // An Order may have renumbered it since the last checkpoint.
	c.lastAdded = len(c.changed)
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

// Changes returns the steps to which the replay gave another input or target app than the history records. It omits
// differences that only come from the new IDs of a rerun. To keep the list short, each activity or child workflow name
// appears at most twice: for its first change in only timestamps and UUIDs, and for its first other change.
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

// Copied returns the steps that a rerun has copied from its original instance, and whose inputs in the replay differ
// from the recorded ones only in UUIDs or the instance ID. Unchanged code causes such differences, because SDKs derive
// deterministic UUIDs from the rerun's new IDs. So does code that wrongly uses random UUIDs. To tell the two apart,
// replay twice: only deterministic UUIDs give equal results.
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

// exactViews is how many of the comparisons in the list views, counted from the first, require identical inputs. The
// remaining comparison ignores timestamps and UUIDs, which is too loose for matching a future step with a recorded one.
const exactViews = 2

// key is a map key for finding the step that has a given name, input and target app. view says which function of the
// list views has normalized the call, for example by dropping the target app, so that only like forms are compared.
type key struct {
	view int
	step Step
	call call
}

// Moved returns a mismatch if the inputs show that the code has reordered recorded steps. That is so if one step no
// longer gets its recorded input and another step of the same name now does, as when pay(A), pay(B) becomes pay(B),
// pay(C). Steps with different names often share an input, such as an order ID, so they count as reordered only if each
// gets the other's input.
func (c *Comparison) Moved() *Mismatch {
	candidates := c.withoutRandom()
	for _, view := range views {
		type exchange struct{ was, now call }
		var (
			changed   []recorded
			owners    = make(map[key]int)
			exchanges = make(map[exchange]int)
		)
		for _, r := range candidates {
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

// onlyLater reports whether a step's input differs from the recorded one only by later dates or times. Such a change
// can look like a reordering without being one. Code that passed today and tomorrow to two steps, May 1 and May 2,
// passes May 2 and May 3 a day later, so the first step gets the recorded input of the second. A real reordering is
// still found, because it gives some step an earlier date.
func (r recorded) onlyLater() bool {
	return r.now.input > r.was.input && r.was.withoutTimes() == r.now.withoutTimes()
}

// Lost remembers, as hashes, the recorded inputs that the current code no longer passes to their steps. If the history
// has pay(A) and the replay calls pay(B), the input A is "lost", and a future call of pay(A) shows that the code has
// reordered the steps. Lost is small and immutable, and its zero value is empty.
//
// The old code might also have called pay(A) a second time, and the history cannot tell. To avoid false alarms, the
// future input must match exactly. An input also does not count as lost if the code has only added fields to it, or has
// made its times later.
type Lost struct {
	workflow, app string
	// positions maps the hash of a step's name and recorded input to that step's place in the history, from 1.
	positions map[uint64]int
	// random has the parts that the hashes leave out.
	random map[Step]randomPart
}

// Lost returns the recorded inputs that the replay no longer passed to their steps, for the last maxLost such steps. If
// one of these inputs turns up in a future step, the code has reordered the steps. Lost omits an input that an
// unchanged step of the same name also has, because the workflow evidently uses that input more than once.
func (c *Comparison) Lost() Lost {
	changed := c.withoutRandom()
	if len(changed) == 0 {
		return Lost{}
	}
	l := Lost{c.history.workflow(), c.history[changed[0].at].GetRouter().GetSourceAppID(), make(map[uint64]int), c.random}
	names := make(map[Step]bool)
	for _, r := range changed[max(0, len(changed)-maxLost):] {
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
	for _, r := range slices.Concat(c.same, c.changed) {
		if !names[r.Step] {
			continue
		}
		if was := l.hashes(r.Step, r.was); was == l.hashes(r.Step, r.now) {
			for _, hash := range was {
				delete(l.positions, hash)
			}
		}
	}
	return l
}

// Find returns a mismatch if a worker's response begins a new step with an input that an earlier step had in the
// history, but no longer has in the replay. For example, the recorded pay(A) replays as pay(B), and the response now
// begins pay(A). The code has then reordered the steps.
func (l Lost) Find(response *protos.WorkflowResponse) *Mismatch {
	if len(l.positions) == 0 {
		return nil
	}
	for _, a := range sorted(response) {
		step := stepOfAction(a)
		for _, hash := range l.hashes(step, callOfAction(a, l.app)) {
			if position, ok := l.positions[hash]; ok {
				return &Mismatch{Cause: InputMoved, Workflow: l.workflow, Position: position, Was: step, Now: step,
					Detail: "has another input, and a later step now has the recorded one"}
			}
		}
	}
	return nil
}

func (l Lost) hashes(step Step, c call) (all [exactViews]uint64) {
	c = c.canonical().without(l.random[step])
	for n, view := range views[:exactViews] {
		all[n] = maphash.Comparable(seed, key{n, step, view(c)})
	}
	return all
}

// Digest is a hash of a worker's responses, which shows whether two replays in this process did the same. It covers the
// steps, their target apps, their inputs without times and UUIDs, and the final status. The zero value covers no
// response.
type Digest uint64

// Add returns a hash that covers the worker responses already hashed in d, followed by this response.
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
