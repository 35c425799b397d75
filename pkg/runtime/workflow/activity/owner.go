package activity

import (
	"context"
	"errors"
	"fmt"
	"net/http"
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
	// askTimeout limits a short call of another replica.
	askTimeout = 10 * time.Second
)

// runUntilDelivered repeats a task until its result is delivered, or it is no longer wanted. It returns the next task.
func (r *Runner) runUntilDelivered(g *group, s *start) *start {
	k, recovered := s.key(r.o.AppID), s.Recovered
	pauses := backoff.Doubling{First: firstPause, Longest: longestPause, Jitter: true}
	for {
		held, err := r.attempt(g.ctx, s, k, recovered)
		if permanent.FromReplica(err) {
			var failure *protos.HistoryEvent
			if failure, err = r.attested(&s.Task, nil, err); err == nil {
				held = r.keep(k, failure)
			}
		}
		if err != nil {
			r.failed(g, s, err)
			recovered = true
			_ = pauses.Wait(g.ctx) // checked below
		} else if held != nil {
			r.deliver(g.ctx, k, held)
		}
		r.mu.Lock()
		if err == nil || s.released || g.ctx.Err() != nil {
			s = r.next(g, s)
			r.mu.Unlock()
			return s
		}
		r.mu.Unlock()
	}
}

// attempt runs a task, or joins its run. It returns the result as a run that the caller must leave, or nil if the
// result takes another way.
func (r *Runner) attempt(ctx context.Context, s *start, k key, recovered bool) (*run, error) {
	to := placementclient.Host{Local: true}
	actor := host.Actor{Type: Type(r.o.Namespace, s.status.AppID), ID: k.actorID()}
	if namespace := s.Event.GetRouter().GetTargetAppNamespace(); namespace != "" && namespace != r.o.Namespace {
		return nil, fmt.Errorf("%w: the activity is in the namespace %q, and workflows can call only their own, %q", host.ErrDenied, namespace, r.o.Namespace)
	}
	if err := host.CheckActor(actor); err != nil {
		return nil, err
	}
	known := r.join(k)
	if known == nil {
		var err error
		if to, err = r.locate(ctx, actor, k, recovered); err != nil {
			return nil, err
		}
	}
	r.mu.Lock()
	s.status.Replica, s.status.Local, s.status.Since = to.Address, to.Local, r.o.Clock.Now()
	r.mu.Unlock()
	switch {
	case known != nil:
		return r.await(ctx, k, known)
	case to.Local:
		return r.execute(ctx, k, &s.Task)
	}

	body, err := proto.Marshal(&protos.ActivityInvocation{HistoryEvent: s.Event, PropagatedHistory: s.PropagatedHistory})
	if err != nil {
		return nil, err
	}
	answer, err := r.o.Peers.CallAt(ctx, to, callOf(actor, k, executeMethod, body))
	if err == nil && answer.Status == int(codes.PermissionDenied) {
		return nil, status.Error(codes.PermissionDenied, answer.Message)
	}
	if err != nil || len(answer.Data) == 0 { // a sidecar of Dapr only acknowledges, and sends the result to the instance
		return nil, err
	}
	result := new(protos.HistoryEvent)
	if err := proto.Unmarshal(answer.Data, result); err != nil {
		return nil, fmt.Errorf("read the result from %s: %w", to.Address, err)
	}
	return r.keep(k, result), nil
}

// locate returns the replica for a task. A task that was started under other tables may run on any of them.
func (r *Runner) locate(ctx context.Context, actor host.Actor, k key, recovered bool) (placementclient.Host, error) {
	placed, err := r.o.Placement.Lookup(ctx, actor.Type, actor.ID)
	if err != nil || !recovered {
		return placed, err
	}
	found, ok := r.ask(ctx, actor.Type, placed, func() host.Call { return callOf(actor, k, findMethod, nil) })
	if ok {
		return found, nil
	}
	return placed, ctx.Err()
}

// ask makes a call of all other replicas but one, and returns the first that says yes. One that fails says no.
func (r *Runner) ask(ctx context.Context, actorType string, except placementclient.Host, call func() host.Call) (placementclient.Host, bool) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	replicas, _ := r.o.Placement.Hosts(ctx, actorType) // without tables there is nobody to ask
	answers, asked := make(chan *placementclient.Host, len(replicas)), 0
	for _, replica := range replicas {
		if replica.Local || replica == except {
			continue
		}
		asked++
		go func() {
			if answer, err := r.o.Peers.CallAt(ctx, replica, call()); err == nil && string(answer.Data) == yes {
				answers <- &replica
			} else {
				answers <- nil
			}
		}()
	}
	for range asked {
		if replica := <-answers; replica != nil {
			return *replica, true
		}
	}
	return placementclient.Host{}, false
}

func callOf(actor host.Actor, k key, method string, body []byte) host.Call {
	// Quoting keeps an empty or unusual ID apart from a missing header.
	header := http.Header{executionHeader: {strconv.QuoteToASCII(k.executionID)}}
	return host.Call{Actor: actor, Request: &app.Request{Verb: http.MethodPost, Path: method, Header: header, Data: body}}
}

// failed records an attempt without a result.
func (r *Runner) failed(g *group, s *start, err error) {
	r.mu.Lock()
	now := r.o.Clock.Now()
	if s.status.Replica != "" {
		s.status.Since = now
	}
	s.status.Replica, s.status.Local, s.status.Err = "", false, err
	s.status.Failures++
	warn := s.status.Failures >= warnAfter && time.Since(g.warned) > warnEvery && g.ctx.Err() == nil
	if warn {
		g.warned = time.Now()
	}
	r.mu.Unlock()
	if !warn {
		return
	}
	why := "an activity cannot be run, and is tried again"
	if errors.Is(err, placementclient.ErrNoHost) {
		why = "an activity waits until its app has a workflow worker"
	}
	r.o.Log.Warn(why, "instance", s.InstanceID, "activity", s.Event.GetTaskScheduled().GetName(), "app", s.status.AppID, "error", err)
}
