package activity

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
)

const (
	firstPause, longestPause = 20 * time.Millisecond, 2 * time.Second
	// The log names an activity that has failed to run warnAfter times, once in warnEvery for each instance.
	warnAfter, warnEvery = 5, time.Minute
	// declinedPause is how long a task without a reservation waits after a replica that is being stopped has declined it.
	declinedPause = 100 * time.Millisecond
	// askTimeout limits a short call of another replica.
	askTimeout = 10 * time.Second
	// maxDoubt is how long a task is held back because a replica that may run it does not respond. Placement drops a
	// replica that has died much sooner.
	maxDoubt = 30 * time.Second
)

// errDoubt means that a task may be running on a replica that does not respond.
var errDoubt = errors.New("a replica that may be running the activity does not respond")

// runUntilDelivered repeats a task until its result is delivered, it is no longer wanted, or it has to wait in a queue.
// The first attempt goes to the offered slot, unless that is nil.
func (r *Runner) runUntilDelivered(ctx context.Context, s *start, offered *slot) {
	k := s.key(r.o.AppID)
	for {
		held, err := r.attempt(ctx, s, k, offered)
		r.vacate(s.task, offered, err == nil)
		// The queue sends a task that needs no reservation at once, so only a pause keeps it from spinning.
		declinedAgain := offered != nil && offered.id == anySlot && errors.Is(err, errNoSlot)
		offered = nil
		if permanent.FromReplica(err) {
			var failure *protos.HistoryEvent
			if failure, err = r.attested(s.task, nil, err); err == nil {
				held = r.keep(k, failure)
			}
		}
		mustWait := errors.Is(err, errNoSlot) || errors.Is(err, placementclient.ErrNoHost)
		switch {
		case held != nil:
			r.deliver(ctx, k, s.task.name(), held)
		case errors.Is(err, errNoInput):
			r.o.Log.Warn("a queued activity is dropped, because its workflow's history no longer has it, as after a restore",
				"instance", k.instanceID, "activity", s.task.name())
			err = nil
		case err != nil && !mustWait:
			r.failed(ctx, s, err)
			_ = s.tries.pauses.Wait(ctx) // checked below
		case declinedAgain:
			backoff.Sleep(ctx, declinedPause)
		}

		r.mu.Lock()
		over := err == nil || s.released || ctx.Err() != nil
		if !over && s.isDroppedAfter(err) {
			r.reportDropped(s)
			over = true
		}
		s.tries.atLimit = false
		if over || mustWait {
			s.tries.cancel()
			s.tries.cancel = nil
			s.group.running--
			r.running--
			if over {
				r.forget(s)
			} else {
				r.enqueue(s)
			}
		}
		r.mu.Unlock()
		if over || mustWait {
			return
		}
	}
}

// actorOf returns the actor of a task, or a permanent error.
func (r *Runner) actorOf(t *Task) (host.Actor, error) {
	actor := host.Actor{Type: Type(r.o.Namespace, r.queueKeyOf(t).appID), ID: t.key(r.o.AppID).actorID()}
	if namespace := t.Event.GetRouter().GetTargetAppNamespace(); namespace != "" && namespace != r.o.Namespace {
		return actor, fmt.Errorf("%w: the activity is in the namespace %q, and workflows can call only their own, %q", host.ErrDenied, namespace, r.o.Namespace)
	}
	return actor, host.CheckActor(actor)
}

// attempt runs a task, or joins its run. It returns the result as a run that the caller must leave, or nil if the
// result takes another way.
func (r *Runner) attempt(ctx context.Context, s *start, k key, offered *slot) (*run, error) {
	actor, err := r.actorOf(s.task)
	if err != nil {
		return nil, err
	}
	if err := r.restoreInput(ctx, s, offered != nil); err != nil {
		return nil, err
	}
	to := placementclient.Host{Local: true}
	known := r.join(k)
	begun := known != nil
	if !begun {
		if to, begun, err = r.locate(ctx, s, actor, offered); err != nil {
			return nil, err
		}
	}
	onlyJoins := r.noteSent(s, to, begun)
	if onlyJoins && !begun {
		return nil, errNoSlot
	}
	slotID := anySlot
	if offered != nil {
		slotID = offered.id
	}
	switch {
	case known != nil:
		return r.await(ctx, k, known)
	case to.Local:
		return r.execute(ctx, k, s.task, r.claim(ticket{k.appID, s.task.name(), slotID}).withKey(s.task.Key))
	}

	body, err := s.task.encode()
	if err != nil {
		return nil, err
	}
	call := callOf(actor, k, executeMethod, body)
	call.Request.Header.Set(slotHeader, slotID)
	setKey(call, s.task.Key)
	if onlyJoins {
		// The withdrawal may arrive first and end the run that this call is to join.
		call.Request.Header.Set(withdrawHeader, yes)
	}
	response, err := r.o.Peers.CallAt(ctx, to, call)
	if err == nil && response.Status == int(codes.PermissionDenied) {
		return nil, status.Error(codes.PermissionDenied, response.Message)
	}
	if err == nil && response.Status == int(codes.ResourceExhausted) {
		return nil, errNoSlot
	}
	if err != nil || len(response.Data) == 0 { // a sidecar of Dapr only acknowledges, and sends the result to the instance
		return nil, err
	}
	result := new(protos.HistoryEvent)
	if err := proto.Unmarshal(response.Data, result); err != nil {
		return nil, fmt.Errorf("read the result from %s: %w", to.Address, err)
	}
	return r.keep(k, result), nil
}

// locate returns the replica for a task, and whether that has it already. The error is errNoSlot if older tasks wait
// for a slot.
func (r *Runner) locate(ctx context.Context, s *start, actor host.Actor, offered *slot) (placed placementclient.Host, begun bool, err error) {
	r.mu.Lock()
	suspended := s.group.suspended
	r.mu.Unlock()
	if !suspended { // the lookup wakes the activity's app
		if placed, err = r.o.Placement.Lookup(ctx, actor.Type, actor.ID); err != nil {
			return placed, false, err
		}
	}
	if s.tries.mayRun {
		if at, found, err := r.find(ctx, s, actor); found || err != nil {
			return at, found, err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case suspended, offered == nil && r.queues[r.queueKeyOf(s.task)] != nil:
		return placed, false, errNoSlot
	case offered != nil && offered.feeder != nil:
		return offered.feeder.replica, false, nil
	}
	return placed, false, nil
}

// noteSent records that an attempt goes to a replica, and reports whether the task must not start. In that case, the
// attempt may only join a run that has begun there, and no other attempt is recorded.
func (r *Runner) noteSent(s *start, to placementclient.Host, begun bool) (onlyJoins bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	onlyJoins = s.mustNotStart()
	if onlyJoins && !begun {
		return true
	}
	s.tries.replica = to
	s.tries.sent = r.o.Clock.Now()
	r.watchEnded(s)
	if onlyJoins {
		r.withdraw(s)
	}
	return onlyJoins
}

// find looks for a task that may have been started before. Any replica may have had a slot for it, so all must say no.
func (r *Runner) find(ctx context.Context, s *start, actor host.Actor) (at placementclient.Host, found bool, err error) {
	at, found, silent := r.ask(ctx, actor.Type, func() host.Call { return callOf(actor, s.key(r.o.AppID), findMethod, nil) })
	if err := ctx.Err(); err != nil {
		return at, false, err
	}
	if !found && silent != nil {
		if s.tries.doubtSince.IsZero() {
			s.tries.doubtSince = time.Now()
		}
		if time.Since(s.tries.doubtSince) < maxDoubt {
			return at, false, fmt.Errorf("%w: %w", errDoubt, silent)
		}
	}
	s.tries.mayRun = false
	s.tries.doubtSince = time.Time{}
	return at, found, nil
}

// ask makes a call of all other replicas, and returns the first that says yes. One that fails says no. silent is the
// error of one that has not responded at all, or nil.
func (r *Runner) ask(ctx context.Context, actorType string, call func() host.Call) (at placementclient.Host, found bool, silent error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	replicas, silent := r.o.Placement.Hosts(ctx, actorType)
	replicas = slices.DeleteFunc(replicas, func(h placementclient.Host) bool { return h.Local })
	type reply struct {
		from placementclient.Host
		yes  bool
		err  error
	}
	replies := make(chan reply, len(replicas))
	for _, replica := range replicas {
		go func() {
			response, err := r.o.Peers.CallAt(ctx, replica, call())
			replies <- reply{replica, err == nil && string(response.Data) == yes, err}
		}()
	}
	for range replicas {
		switch got := <-replies; {
		case got.yes:
			return got.from, true, nil
		case errors.Is(got.err, host.ErrNotRun), errors.Is(got.err, host.ErrCutOff), got.err != nil && ctx.Err() != nil:
			silent = got.err
		}
	}
	return at, false, silent
}

func callOf(actor host.Actor, k key, method string, body []byte) host.Call {
	// Quoting keeps an empty or unusual ID apart from a missing header.
	header := http.Header{executionHeader: {strconv.QuoteToASCII(k.executionID)}}
	return host.Call{Actor: actor, Request: &app.Request{Verb: http.MethodPost, Path: method, Header: header, Data: body}}
}

// failed records an attempt without a result.
func (r *Runner) failed(ctx context.Context, s *start, err error) {
	r.mu.Lock()
	t := s.tries
	if !t.sent.IsZero() {
		s.since = r.o.Clock.Now()
		t.mayRun = true
	}
	t.sent = time.Time{}
	t.err = err
	t.failures++
	warn := t.failures >= warnAfter && time.Since(time.Unix(s.group.warned, 0)) > warnEvery && ctx.Err() == nil
	if warn {
		s.group.warned = time.Now().Unix()
	}
	r.mu.Unlock()
	if warn {
		r.warn(s.group.id, r.queueKeyOf(s.task), err)
	}
}

func (r *Runner) warn(instanceID string, what queueKey, err error) {
	why := "an activity cannot be run, and is tried again"
	if errors.Is(err, placementclient.ErrNoHost) {
		why = "an activity waits until its app has a workflow worker"
	}
	r.o.Log.Warn(why, "instance", instanceID, "activity", what.name, "app", what.appID, "error", err)
}
