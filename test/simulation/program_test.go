package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// program is the input of the one workflow, which interprets it. Its output is the results of all steps.
type program struct {
	// Tenant is the key of the instance, with the feature keys.
	Tenant string `json:"tenant,omitempty"`
	Steps  []step `json:"steps,omitempty"`
	// Results are carried over from the executions before a continue-as-new.
	Results []string `json:"results,omitempty"`
	// Fails makes the workflow fail at its end, with its output in the message.
	Fails bool `json:"fails,omitempty"`
	// Ignores makes an entity read and ignore the events that arrive during its activity.
	Ignores bool `json:"ignores,omitempty"`
}

type operation string

const (
	opSleep     operation = "sleep"
	opActivity  operation = "activity"
	opWait      operation = "wait"       // for an event that a client sends
	opWaitTwice operation = "wait twice" // for one event: without a timeout, and at the same time with one
	opExpire    operation = "expire"     // a wait for an event that nobody sends
	opChild     operation = "child"      // runs Steps
	opSpawn     operation = "spawn"      // a child that is not awaited
	opAll       operation = "all"        // runs Steps at once
	opAbandon   operation = "abandon"    // begins Steps, and awaits none
	opDuring    operation = "during"     // begins the first of Steps, runs the others until one fails, and then awaits the first
	opContinue  operation = "continue"   // as new
	opCrash     operation = "crash"      // a turn that kills its worker
	opDawdle    operation = "dawdle"     // a slow turn
)

type step struct {
	Op operation `json:"op"`
	// Number is unique in a program and its children.
	Number int `json:"n"`
	// Time is the duration of a timer, an activity or the timeout of a wait.
	Time time.Duration `json:"time,omitempty"`
	// App runs the activity or the child.
	App string `json:"app,omitempty"`
	// Failures is how many attempts of an activity fail. With Hangs, they exceed their timeout instead. A child
	// fails if it is always.
	Failures int    `json:"failures,omitempty"`
	Hangs    bool   `json:"hangs,omitempty"`
	Crashes  bool   `json:"crashes,omitempty"`
	Retried  bool   `json:"retried,omitempty"`
	Metered  bool   `json:"metered,omitempty"`
	Paced    bool   `json:"paced,omitempty"`
	Flaky    bool   `json:"flaky,omitempty"`
	Saves    bool   `json:"saves,omitempty"`
	Steps    []step `json:"steps,omitempty"`
	// Pays makes a continue-as-new start a detached workflow and send an event.
	Pays bool `json:"pays,omitempty"`
	// NeedsService makes an activity fail until its story is repaired, and the workflow fail with that error.
	NeedsService bool `json:"needsService,omitempty"`
}

const (
	longSleep = time.Hour
	// never is a timeout that no history reaches.
	never = 1000 * time.Hour
	// always is more failures than any activity has attempts.
	always = 1_000_000

	// signal is the name of the event that a workflow waits for, and remark that of events which it ignores.
	signal, remark = "signal", "remark"

	lastCustomStatus = "finished"
	plannedFailure   = "failed as planned: "
	timeoutType      = "ActivityTimeout"
	// tooLate marks the result of an activity that has exceeded its timeout.
	tooLate = " too late"
)

// result is the model: the output of the workflow.
func (p program) result() string {
	results := slices.Clone(p.Results)
	for _, s := range p.Steps {
		results = append(results, s.result())
	}
	return strings.Join(results, " ")
}

func (s step) activity() string {
	switch {
	case s.Metered:
		return metered
	case s.Flaky:
		return flaky
	case s.Paced:
		return paced
	}
	return "work"
}

func (s step) result() string {
	if s.Failures == always {
		return "failed"
	}
	switch s.Op {
	case opActivity:
		return fmt.Sprint(s.Number, "@", s.App)
	case opWait:
		return signal
	case opChild, opAll, opDuring:
		return "(" + program{Steps: s.Steps}.result() + ")"
	}
	return string(s.Op)
}

// count returns the number of matching steps, also in children.
func count(steps []step, matches func(step) bool) (n int) {
	for _, s := range steps {
		if matches(s) {
			n++
		}
		n += count(s.Steps, matches)
	}
	return n
}

func (p program) has(op operation) bool {
	return count(p.Steps, func(s step) bool { return s.Op == op }) > 0
}

func (p program) takesHours() bool {
	return count(p.Steps, func(s step) bool { return s.Time == longSleep }) > 0
}

// generator draws a program from the features of a history.
type generator struct {
	*dice
	settings
	// mayWait says that a client sends an event to the instance.
	mayWait bool
	// budget is about the most steps of the program, and drawn counts them.
	budget, drawn int
}

const maxDepth = 2

func (g *generator) program(owner *app, depth int) []step {
	var steps []step
	spawned := false
	for range g.number(0, 4) {
		choices := g.operations(depth)
		if spawned { // the manual asks to await children before a continue-as-new
			choices = slices.DeleteFunc(choices, func(op operation) bool { return op == opContinue })
		}
		if g.drawn >= g.budget {
			break
		}
		s := g.step(pick(g.dice, choices...), owner, depth)
		spawned = spawned || program{Steps: []step{s}}.has(opSpawn)
		steps = append(steps, s)
	}
	return steps
}

// operations returns those that the features allow. Without any, a program has activities.
func (g *generator) operations(depth int) (all []operation) {
	add := func(op operation, allowed bool) {
		if allowed {
			all = append(all, op)
		}
	}
	add(opSleep, g.has(timers) || g.has(longTimers))
	add(opExpire, g.has(timeouts))
	add(opWait, g.has(raisedEvents) && g.mayWait && depth == 0)
	add(opWaitTwice, g.has(dotnetWorker) && g.mayWait && depth == 0)
	add(opChild, g.has(children) && depth < maxDepth)
	add(opSpawn, g.has(unawaited) && depth < maxDepth)
	add(opAll, g.has(fanOuts))
	add(opActivity, g.has(activities) || g.has(retries) || g.has(timeouts) || g.has(limits) || len(all) == 0)
	add(opContinue, g.has(continueAsNew))
	return all
}

func (g *generator) step(op operation, owner *app, depth int) step {
	g.drawn++
	s := step{Op: op, Number: g.drawn}
	target := owner
	if g.has(otherApps) {
		target = pick(g.dice, owner.neighbours()...)
	}
	switch op {
	case opSleep, opExpire:
		s.Time = time.Duration(g.number(1, 150)) * 100 * time.Millisecond
		if g.has(longTimers) && g.chance(35) {
			s.Time = longSleep
		}
	case opWait:
		g.mayWait = false
		s.Time = pick(g.dice, never, -1)
	case opWaitTwice:
		g.mayWait = false
		s.Time = time.Duration(g.number(5, 20)) * time.Second
	case opActivity:
		s.App, s.Time = target.id, pick(g.dice, 0, 100*time.Millisecond, 3*time.Second)
		s.Retried = g.has(retries) || g.has(timeouts) // a fault can make any activity time out
		switch {
		case g.chance(10):
			s.Failures, s.Retried = always, false
		case s.Retried && g.chance(40):
			s.Failures, s.Hangs = g.number(1, 2), g.has(timeouts) && g.chance(50)
		}
	case opChild, opSpawn:
		s.App, s.Steps = target.id, g.program(target, depth+1)
		if op == opChild && g.chance(15) {
			s.Failures = always
		}
	case opAll:
		kinds := []operation{opSleep, opActivity}
		if g.has(children) && depth < maxDepth {
			kinds = append(kinds, opChild)
		}
		kind := pick(g.dice, kinds...)
		for range g.number(2, 6) {
			s.Steps = append(s.Steps, g.step(pick(g.dice, kind, kind, pick(g.dice, kinds...)), owner, depth))
		}
	}
	return s
}
