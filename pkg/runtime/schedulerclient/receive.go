package schedulerclient

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// closeTimeout is how long a host has to read the last results of a stream and end it.
const closeTimeout = 2 * time.Second

// A Handler delivers one firing, in a goroutine of its own. With nil the firing is done, and with an error
// its failure policy applies. The context ends when the connection is lost: the scheduler then sends the firing again.
type Handler func(ctx context.Context, firing *schedulerv1.WatchJobsResponse) error

// ErrNotDelivered in the error of a Handler gives the firing back without counting a failure. The client
// replaces the stream, and ends it once it has sent the results of its other firings. Our scheduler takes the firing
// back at once, and Dapr's only then.
var ErrNotDelivered = errors.New("the firing was not delivered")

// ErrNoHandler in the error of a Handler says that the app does not know the job. The scheduler offers the firing to each
// replica in turn, with a backoff and without using up its retries.
var ErrNoHandler = errors.New("the app has no handler for it")

// receiver is a handler with its running calls.
type receiver struct {
	handle  Handler
	running sync.WaitGroup
}

// ReceiveJobs passes the firings of the app's jobs to the handler until ctx ends. It returns when the running
// ones have ended. Firings wait in the scheduler while no sidecar of the app receives them. A later call takes over
// from an earlier one.
func (c *Client) ReceiveJobs(ctx context.Context, h Handler) { c.receive(ctx, &c.jobs, h) }

// receive keeps a receiver in a field of the client until ctx ends.
func (c *Client) receive(ctx context.Context, field **receiver, h Handler) {
	r := &receiver{handle: h}
	c.change(func() {
		if ctx.Err() == nil { // or else a later call may run already
			*field = r
		}
	})
	<-ctx.Done()
	c.change(func() {
		if *field == r {
			*field = nil
		}
	})
	r.running.Wait()
}

// HandleReminders replaces the actor types whose reminders this sidecar receives, and their handler. Without
// types it receives none. It does not wait: running firings continue, and their results are sent.
func (c *Client) HandleReminders(types []string, h Handler) {
	types = slices.Compact(slices.Sorted(slices.Values(types)))
	c.change(func() { c.types, c.reminders = types, &receiver{handle: h} })
	if len(types) > 0 {
		c.want()
		c.wantScope()
	}
}

// HandleWorkflowJobs sets the handler for the firings of the app's jobs that start workflows. The sidecar receives them
// while it receives the reminders of workflows, that is while it owns instances. Call it before HandleReminders.
func (c *Client) HandleWorkflowJobs(h Handler) {
	c.change(func() { c.starts = &receiver{handle: h} })
}

// startsLocked returns the receiver for the jobs that start workflows, or nil if the client takes none with these types.
func (c *Client) startsLocked(types []string) *receiver {
	if !slices.ContainsFunc(types, func(t string) bool { return reservedactor.IsKind(t, reservedactor.Workflow) }) {
		return nil
	}
	return c.starts
}

func (c *Client) change(edit func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.offerLocked()
	edit()
	if !before.equal(c.offerLocked()) {
		close(c.offerChanged)
		c.offerChanged = make(chan struct{})
	}
}

// offer says which firings a stream takes.
type offer struct {
	jobs, delayed, starts bool
	types                 []string
	scope                 scope
	crons                 schedulerapi.Crons
}

func (o offer) equal(other offer) bool {
	return o.jobs == other.jobs && o.delayed == other.delayed && slices.Equal(o.types, other.types) && maps.Equal(o.crons, other.crons)
}

func (c *Client) offer() (now offer, changed <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.offerLocked(), c.offerChanged
}

func (c *Client) offerLocked() offer {
	if c.hold == HoldAll {
		return offer{}
	}
	types := c.typesLocked()
	return offer{c.jobs != nil, c.delayed != nil, c.startsLocked(types) != nil, types, c.scope, c.crons}
}

// receives reports whether the client takes the reminders of an actor type.
func (c *Client) receives(actorType string) bool {
	now, _ := c.offer()
	return slices.Contains(now.types, actorType)
}

// admit returns the receiver for a firing, whose running calls then include it, or nil. from is the scope of its stream.
func (c *Client) admit(firing *schedulerv1.WatchJobsResponse, from scope) *receiver {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hold == HoldAll {
		return nil
	}
	types := c.typesLocked()
	r := c.jobs
	if r != nil && schedulerapi.IsCron(firing.GetName()) {
		r = c.ticks
	}
	if schedulerapi.HasWorkflow(firing) {
		r = c.startsLocked(types)
	}
	if actor := firing.GetMetadata().GetTarget().GetActor(); actor.GetType() == c.delayedType() {
		r = c.delayed
	} else if actor != nil {
		if _, hosted := slices.BinarySearch(types, actor.GetType()); !hosted || from != c.scope {
			return nil
		}
		r = c.reminders
	}
	if r != nil {
		r.running.Add(1)
	}
	return r
}

// receiveFrom keeps one stream of a host open for the current offer, until ctx ends.
func (c *Client) receiveFrom(ctx context.Context, h *host) {
	var streams sync.WaitGroup
	defer streams.Wait()
	delays := retryDelays()
	for ctx.Err() == nil {
		offer, changed := c.offer()
		s, opened := &stream{client: c, scope: offer.scope, spent: make(chan struct{})}, time.Now()
		if offer.jobs || offer.delayed || len(offer.types) > 0 {
			streams.Go(func() { s.run(ctx, h, offer) })
		}
		select {
		case <-ctx.Done():
		case <-changed:
			s.update(func() { s.replaced = true })
		case <-s.spent:
			if time.Since(opened) > delays.Longest {
				delays.Reset()
			}
			_ = delays.Wait(ctx) // the loop checks ctx
		}
	}
}

// stream is one call of WatchJobs. The scheduler redelivers the firings that have no result when the call ends, so a
// stream that is no longer needed stays open until it has sent the results of its running firings.
type stream struct {
	client *Client
	scope  scope
	// spent is closed when the stream takes no more firings.
	spent chan struct{}

	mu      sync.Mutex // also serializes sending
	call    schedulerv1.Scheduler_WatchJobsClient
	cancel  context.CancelFunc
	running int
	// replaced means that there is a stream for a newer offer. This one still takes what that offer includes,
	// because the scheduler goes on sending here while a slow firing runs.
	replaced bool
	// refusing means that a firing was given back.
	refusing, closed bool
}

func (s *stream) run(ctx context.Context, h *host, o offer) {
	c := s.client
	var handlers sync.WaitGroup
	defer handlers.Wait()
	defer s.update(s.refuse)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	initial := &schedulerv1.WatchJobsRequestInitial{Namespace: c.o.Namespace, AppId: c.o.AppID}
	if c.o.Sidecar != "" {
		schedulerapi.SetSidecar(initial, c.o.Sidecar)
	}
	for _, actorType := range o.types {
		initial.ActorTypes = append(initial.ActorTypes, o.scope.add(actorType))
	}
	if o.jobs {
		schedulerapi.SetCrons(initial, o.crons)
		initial.AcceptJobTypes = append(initial.AcceptJobTypes, schedulerv1.JobTargetType_JOB_TARGET_TYPE_JOB)
	}
	if o.delayed {
		c.requestDelayed(initial)
	}
	if len(initial.GetActorTypes()) > 0 {
		initial.AcceptJobTypes = append(initial.AcceptJobTypes, schedulerv1.JobTargetType_JOB_TARGET_TYPE_ACTOR_REMINDER)
	}
	if o.starts {
		initial.AcceptJobTypes = append(initial.AcceptJobTypes, schedulerapi.WorkflowJobs)
	}
	call, err := h.api.WatchJobs(ctx, schedulerapi.LargeAnswers())
	if err != nil {
		return // Client.keep logs a lost connection
	}
	c.open.Add(1)
	defer c.open.Add(-1)
	if o.starts {
		end := c.startsUptime.begin()
		defer end()
	}
	_ = call.Send(&schedulerv1.WatchJobsRequest{WatchJobRequestType: &schedulerv1.WatchJobsRequest_Initial{Initial: initial}}) // Recv has the error
	s.update(func() { s.call, s.cancel = call, cancel })
	if len(o.types) > 0 {
		goroutine.Wake(c.opened)
	}
	for {
		firing, err := call.Recv()
		if err != nil {
			if code := status.Code(err); code == codes.PermissionDenied || code == codes.InvalidArgument || code == codes.Unauthenticated {
				c.failed(err)
			}
			return
		}
		if actor := firing.GetMetadata().GetTarget().GetActor(); actor != nil {
			actor.Type = o.scope.remove(actor.GetType())
		}
		if r := s.take(firing); r != nil {
			handlers.Go(func() {
				defer r.running.Done()
				err := r.handle(ctx, firing)
				s.update(func() { s.sendResult(firing.GetId(), err) })
			})
		}
	}
}

// take returns the receiver for a firing, or nil if the firing is given back.
func (s *stream) take(firing *schedulerv1.WatchJobsResponse) (r *receiver) {
	s.update(func() {
		if !s.refusing {
			r = s.client.admit(firing, s.scope)
		}
		if r == nil {
			s.giveBack(firing.GetId())
			return
		}
		s.running++
	})
	return r
}

func (s *stream) sendResult(id uint64, err error) {
	s.running--
	if errors.Is(err, ErrNotDelivered) {
		s.giveBack(id)
		return
	}
	result := &schedulerv1.WatchJobsRequestResult{Id: id}
	switch {
	case errors.Is(err, ErrNoHandler) && s.takesBack(): // Dapr's scheduler knows only success and failure.
		result.Status = schedulerapi.NoHandler
	case err != nil:
		result.Status = schedulerv1.WatchJobsRequestResultStatus_FAILED
	}
	s.send(result)
}

// takesBack reports whether the scheduler accepts results other than Dapr's. The header has come before the first firing, so
// this does not block.
func (s *stream) takesBack() bool {
	header, _ := s.call.Header()
	return capability.TakesBack.Offered(header)
}

func (s *stream) giveBack(id uint64) {
	s.refuse()
	if !s.closed && s.takesBack() { // Sending after CloseSend would abort the stream.
		s.send(&schedulerv1.WatchJobsRequestResult{Id: id, Status: schedulerapi.GivenBack})
	}
}

func (s *stream) send(result *schedulerv1.WatchJobsRequestResult) {
	_ = s.call.Send(&schedulerv1.WatchJobsRequest{WatchJobRequestType: &schedulerv1.WatchJobsRequest_Result{Result: result}}) // Recv has the error
}

func (s *stream) refuse() {
	if !s.refusing {
		s.refusing = true
		close(s.spent)
	}
}

// update edits the stream under its lock, and closes it if it has no more work.
func (s *stream) update(edit func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	edit()
	if s.call != nil && !s.closed && s.running == 0 && (s.replaced || s.refusing) {
		s.closed = true
		s.refuse()
		// A cancellation could overtake the last results.
		_ = s.call.CloseSend() // it never fails
		time.AfterFunc(closeTimeout, s.cancel)
	}
}
