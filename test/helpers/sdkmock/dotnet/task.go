package dotnet

import (
	"cmp"
	"iter"
)

// Task is the outcome of a step, a wait or a branch.
type Task struct {
	done          bool
	result        string
	err           error
	continuations []func()
}

// finish runs the code that awaits the task before it returns. Only the first outcome counts.
func (t *Task) finish(result string, err error) {
	if t.done {
		return
	}
	t.done, t.result, t.err = true, result, err
	for _, resume := range t.continuations {
		resume()
	}
}

func (t *Task) whenDone(resume func()) {
	if t.done {
		resume()
	} else {
		t.continuations = append(t.continuations, resume)
	}
}

// endOfTurn is the panic that unwinds a branch which still waits.
type endOfTurn struct{}

// Async calls an async method: the branch runs until it awaits an unfinished task.
func (c *Context) Async(branch func() (string, error)) *Task {
	var result string
	var err error
	next, stop := iter.Pull(func(suspend func(*Task) bool) {
		defer func() {
			if p := recover(); p != nil && p != (endOfTurn{}) {
				panic(p)
			}
		}()
		c.suspend = suspend
		result, err = branch()
	})
	c.stops = append(c.stops, stop)

	task := new(Task)
	var resume func()
	resume = func() {
		caller := c.suspend
		awaited, waits := next()
		c.suspend = caller
		if waits {
			awaited.whenDone(resume)
		} else {
			task.finish(result, err)
		}
	}
	resume()
	return task
}

func (c *Context) stopBranches() {
	for _, stop := range c.stops {
		stop()
	}
}

// Await suspends the current branch until the task has finished.
func (c *Context) Await(t *Task) (string, error) {
	suspend := c.suspend
	if !t.done && !suspend(t) {
		panic(endOfTurn{})
	}
	c.suspend = suspend
	return t.result, t.err
}

// WhenAll awaits all tasks, also after a failure, and returns the first error in their order.
func (c *Context) WhenAll(tasks ...*Task) (first error) {
	for _, t := range tasks {
		_, err := c.Await(t)
		first = cmp.Or(first, err)
	}
	return first
}

// WhenAny returns the task that finishes first. The others stay open.
func (c *Context) WhenAny(tasks ...*Task) (winner *Task) {
	race := new(Task)
	for _, t := range tasks {
		t.whenDone(func() {
			winner = cmp.Or(winner, t)
			race.finish("", nil)
		})
	}
	_, _ = c.Await(race)
	return winner
}
