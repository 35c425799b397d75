package app

import "context"

// State says whether the app is there. A Channel derives it from its probe of the port, its health checks and its Gate.
type State string

// The states. If several apply, the last one counts.
const (
	// Up is the state of an app to which no other applies. An app at a breakpoint is up, because its port stays open.
	Up State = "up"
	// Starting lasts until the port has opened for the first time, and the first health check has a result.
	Starting State = "starting"
	// Down means that the port has been closed for some seconds, or that a new process has not opened it yet.
	Down State = "down"
	// Unhealthy means that the app fails its health checks.
	Unhealthy State = "unhealthy"
	// Draining means that the app is being stopped.
	Draining State = "draining"
)

// Rule says what a replica does with one kind of work.
type Rule int

// The rules.
const (
	// Refuse leaves the work to other replicas, or where it is stored.
	Refuse Rule = iota
	// LastResort takes the work only if no other replica does.
	LastResort
	// Take takes the replica's share of the work.
	Take
	// HandOver changes nothing by itself. Whoever stops the app moves the work, in an order that lets running work finish.
	HandOver
)

// Rules has the Rule for each kind of work.
type Rules struct {
	// Invocations are service invocations. One that finds the port closed goes to another replica in every state.
	Invocations Rule
	// Actors includes their timers and reminders.
	Actors Rule
	// Events covers the deliveries of subscriptions and input bindings, and the firings of jobs. As a last resort, a
	// replica stays subscribed to the brokers that could lose events without a consumer.
	Events Rule
	// Workflows are turns and activities. A worker needs no port, so no state refuses them.
	Workflows Rule
}

// rules is also a table in docs/reference/sidecar.md.
var rules = map[State]Rules{
	Starting:  {Invocations: Take, Actors: Refuse, Events: Refuse, Workflows: LastResort},
	Up:        {Invocations: Take, Actors: Take, Events: Take, Workflows: Take},
	Down:      {Invocations: LastResort, Actors: LastResort, Events: LastResort, Workflows: LastResort},
	Unhealthy: {Invocations: Refuse, Actors: Refuse, Events: Refuse, Workflows: LastResort},
	Draining:  {Invocations: HandOver, Actors: HandOver, Events: HandOver, Workflows: HandOver},
}

// Rules returns what each kind of work does in the state.
func (s State) Rules() Rules { return rules[s] }

// State returns the state of the app, which Watch keeps up to date. A nil channel stands for an app without a port, which
// is always up.
func (c *Channel) State() State {
	if c == nil {
		return Up
	}
	unchecked := c.health != nil && !c.health.hasResult()
	switch {
	case c.gate.Closed():
		return Draining
	case c.health != nil && !unchecked && !c.health.Healthy():
		return Unhealthy
	case c.port.down.Load():
		return Down
	case unchecked || !c.discovered.Load():
		return Starting
	}
	return Up
}

// Await returns as soon as the state meets a condition. It may miss a short state. It fails only if ctx ends.
func (c *Channel) Await(ctx context.Context, condition func(State) bool) error {
	for ctx.Err() == nil {
		var changed, gateChanged <-chan struct{}
		if c != nil {
			changed, gateChanged = c.changed.wait(), c.gate.nextChange()
		}
		if condition(c.State()) {
			return nil
		}
		select {
		case <-changed:
		case <-gateChanged:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// Follow calls f with the state, and again after each change, until ctx ends. The context of a call ends with its state,
// and the next call waits until f has returned.
func (c *Channel) Follow(ctx context.Context, f func(context.Context, State)) {
	for ctx.Err() == nil {
		state := c.State()
		lasting, end := context.WithCancel(ctx)
		done := make(chan struct{})
		go func() {
			defer close(done)
			f(lasting, state)
		}()
		_ = c.Await(ctx, func(s State) bool { return s != state }) // It fails only when ctx has ended.
		end()
		<-done
	}
}

// Describe returns a state as a clause for the user, such as "the app fails its health checks".
func (c *Channel) Describe(s State) string {
	if s != Up && s != Draining && c.PortIsTaken() {
		return describeTakenPort(c.address)
	}
	switch s {
	case Starting:
		return "the app has not begun to listen on " + c.address
	case Down:
		return "the app is not listening on " + c.address
	case Unhealthy:
		return "the app fails its health checks"
	default:
		return "the app is " + string(s)
	}
}
