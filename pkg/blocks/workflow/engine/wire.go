package engine

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// The methods of an instance's actor, with their bodies. The first three are Dapr's. Other apps may call the first seven, and methodRaiseOrStart.
const (
	methodCreate   = "CreateWorkflowInstance" // CreateWorkflowInstanceRequest -> WorkflowState with only the status
	methodAddEvent = "AddWorkflowEvent"       // HistoryEvent
	methodPurge    = "PurgeWorkflowState"     // PurgeInstancesRequest, which may be empty -> PurgeInstancesResponse
	// Dapr's sidecar refuses this method. It would ignore a field, and replace an instance that has ended.
	methodCreateUnique = "CreateUniqueInstance" // as methodCreate
	methodDescribe     = "DescribeInstance"     // StringValue with a When -> WorkflowState
	methodRerun        = "RerunFromSource"      // RerunWorkflowFromEventRequest, to the new instance
	methodReopen       = "Reopen"               // BytesValue with a retry.Request as JSON -> BytesValue with a retry.Response
	methodRerunFailed  = "RerunFromFailure"     // as methodRerun, with only the two IDs
	methodRerunForced  = "ForceFromFailure"     // as methodRerunFailed
	methodMarkRerun    = "MarkRerun"            // BytesValue with a rerunMark as JSON, to the source
	methodRaiseOrStart = "RaiseOrStart"         // HistoryEvent that is a starting event, with a delivery key
	methodWait         = "WaitForStatus"        // StringValue with a condition -> WorkflowState
	methodRecover      = "Recover"
	methodGiveUp       = "Retry"    // BoolValue that is true -> BytesValue with a workflowapi.Retried as JSON
	methodTroubles     = "Troubles" // -> BytesValue with JSON
	// This has a method of its own, because methodAddEvent ignores the delivery key.
	methodAddOnce = "AddEventOnce" // HistoryEvent with a delivery key, which starts the instance or is raised at it -> StringValue with an Effect
	// The queue of an ordering key, or that of maxRunning, gives the instance its slot.
	methodAdmitOrdered = "AdmitOrdered" // UInt64Value with a ticket's ID -> BoolValue that says whether the instance needs the slot
	methodAdmitLimited = "AdmitLimited" // as methodAdmitOrdered
)

// These headers keep a call from acting on another instance that has the same id.
const (
	executionHeader = "Dapr-Workflow-Execution"
	parentHeader    = "Dapr-Workflow-Parent"
)

// forceHeader makes a stalled instance take a termination.
const forceHeader = "Dapr-Workflow-Force"

// onlyWorkHeader makes methodRecover leave alone an instance whose owner does its work.
const onlyWorkHeader = "Dapr-Workflow-Sweep"

// firstTurnHeader gives methodWait the condition untilFirstTurn.
const firstTurnHeader = "Dapr-Workflow-First-Turn"

// nestedHeader marks the start of a child or a detached workflow, which waits in no queue, and an event from a workflow.
const nestedHeader = "Dapr-Workflow-Nested"

// maxNewID limits the id that a client, a job or a subscription chooses, in bytes. The ids of children are derived from
// it, and have the rest of reservedactor.MaxInstanceID.
const maxNewID = 1024

// checkIDLength returns an error with the code InvalidArgument for an id above a limit in bytes.
func checkIDLength(id string, limit int) error {
	if len(id) > limit {
		return status.Errorf(codes.InvalidArgument, "the workflow instance %.100q cannot exist: its id has %d bytes: use at most %d", id, len(id), limit)
	}
	return nil
}

// ErrNoWorker means that the instances of an app have no owner: no replica has a worker, or is a temporary host.
var ErrNoWorker = errors.New("no workflow worker is connected")

// WorkflowType returns the actor type whose ids are the instances of an app.
func WorkflowType(namespace, appID string) string {
	return reservedactor.Type(namespace, appID, reservedactor.Workflow)
}

// RetentionType returns the actor type whose reminders purge the instances of an app.
func RetentionType(namespace, appID string) string {
	return reservedactor.Type(namespace, appID, reservedactor.Retentioner)
}

// SweeperType returns the actor type whose reminders recover or purge many instances of an app at once.
func SweeperType(namespace, appID string) string {
	return reservedactor.Type(namespace, appID, reservedactor.Sweeper)
}

// address names an instance, and says what the caller expects of it.
type address struct {
	// appID is empty for this app.
	appID, id string
	expectation
}

// expectation says which instance a caller means, since an id can be used again.
type expectation struct {
	// execution and parent are the ids of the execution and of the parent instance. An empty one matches any.
	execution, parent string
	// force says that the instance may be stalled.
	force bool
	// onlyWork says that the instance needs no full reconciliation.
	onlyWork bool
	// firstTurn says that the caller waits only while a turn can come.
	firstTurn bool
	// nested says that another instance starts this one, or sends the event.
	nested bool
	// caller is the app that expects it. Only the owner sets it.
	caller string
}

// matches reports whether an ExecutionStarted, which may be nil, belongs to the expected instance.
func (x expectation) matches(started *event) bool {
	executionMatches := x.execution == "" || x.execution == executionOf(started)
	parent := parentOf(started).GetWorkflowInstance()
	// A failed run that has moved reaches its own children, but not those of its successor, which may have the same ids.
	parentMatches := x.parent == "" || x.parent == parent.GetInstanceId() || x.parent == workflowhistory.RunID(parent, workflowhistory.FailedRun)
	return executionMatches && parentMatches
}

func expectationOf(h http.Header) expectation {
	return expectation{
		execution: h.Get(executionHeader), parent: h.Get(parentHeader), force: h.Get(forceHeader) != "", onlyWork: h.Get(onlyWorkHeader) != "",
		nested: h.Get(nestedHeader) != "",
	}
}

// call calls the owner of an instance. in and out may be nil. A refusal of the owner comes back as a gRPC status.
func (e *Engine) call(ctx context.Context, to address, method string, in, out proto.Message) error {
	actor := host.Actor{Type: e.workflowType, ID: to.id}
	if to.appID == "" {
		to.appID = e.opts.AppID
	} else {
		actor.Type = WorkflowType(e.opts.Namespace, to.appID)
	}
	if err := checkIDLength(to.id, reservedactor.MaxInstanceID); err != nil {
		return err
	}
	if err := host.CheckActor(actor); err != nil {
		return status.Errorf(codes.InvalidArgument, "the workflow instance %.100q of the app %.100q cannot exist: %v", to.id, to.appID, err)
	}
	data, err := proto.Marshal(in)
	if err != nil {
		return status.Errorf(codes.InvalidArgument, "the request for the workflow instance %q is invalid: %v", to.id, err)
	}
	req := &app.Request{Verb: http.MethodPost, Path: method, Header: make(http.Header, 4), Data: data, ContentLength: int64(len(data))}
	setIf := func(wanted bool, name, value string) {
		if wanted {
			req.Header[name] = []string{value}
		}
	}
	setIf(to.execution != "", executionHeader, to.execution)
	setIf(to.parent != "", parentHeader, to.parent)
	setIf(to.force, forceHeader, "true")
	setIf(to.onlyWork, onlyWorkHeader, "true")
	setIf(to.firstTurn, firstTurnHeader, "true")
	setIf(to.nested, nestedHeader, "true")
	resp, err := e.opts.Actors.Call(ctx, host.Call{Actor: actor, Request: req})
	switch {
	case errors.Is(err, placementclient.ErrNoHost):
		return fmt.Errorf("%w to a sidecar of the app %s: start the app's worker (%w)", ErrNoWorker, to.appID, err)
	case err != nil:
		return err
	case resp.Status != 0 && !resp.IsHTTP():
		return errOfResponse(resp)
	}
	// The request has had its effect, so the store's queue must not refuse a read that follows.
	admission.Begin(ctx)
	if out == nil {
		return nil
	}
	return proto.Unmarshal(resp.Data, out)
}

// refusal is a response of an instance that a repetition would not change.
type refusal struct{ s *status.Status }

func refuse(code codes.Code, format string, a ...any) error {
	return refusal{status.Newf(code, format, a...)}
}

func isRefusal(err error) bool {
	_, ok := errors.AsType[refusal](err)
	return ok
}

func (r refusal) Error() string { return r.s.Message() }

func (r refusal) GRPCStatus() *status.Status { return r.s }

func errNotFound(id string) error { return refuse(codes.NotFound, "no such instance exists: %s", id) }

// Turn implements host.Handler for the engine's types, which must be concurrent.
func (e *Engine) Turn(ctx context.Context, c *host.Call) (*app.Response, error) {
	if c.Reminder != nil {
		// Without mTLS, a firing has no identity that could be checked.
		if id := c.Caller.ID; id != nil && id.AppID != e.opts.AppID {
			return nil, fmt.Errorf("%w: only replicas of %s may pass on the reminders of its workflows", host.ErrDenied, e.opts.AppID)
		}
		err := e.handleReminder(ctx, c)
		if err != nil && ctx.Err() == nil && !errors.Is(err, host.ErrMoved) {
			e.warnOfReminder(err)
		}
		return nil, err
	}
	if c.Type == e.queueType {
		return e.serveQueue(ctx, c)
	}
	out, err := e.serve(ctx, c)
	if r, ok := errors.AsType[refusal](err); ok {
		return &app.Response{Status: int(r.s.Code()), Message: r.s.Message()}, nil
	}
	if busy, ok := errors.AsType[*admission.BusyError](err); ok {
		return &app.Response{Status: int(codes.ResourceExhausted), Message: busy.Error()}, nil
	}
	if err != nil {
		return nil, err
	}
	data, err := proto.Marshal(out)
	return &app.Response{Status: http.StatusOK, Data: data}, err
}

// Deactivate implements host.Handler.
func (*Engine) Deactivate(context.Context, host.Actor, host.Reason) error { return nil }

// serve runs a method of an instance that this sidecar owns.
func (e *Engine) serve(ctx context.Context, c *host.Call) (proto.Message, error) {
	if c.Type != e.workflowType {
		return nil, errNoMethod(c)
	}
	expected := expectationOf(c.Request.Header)
	expected.caller = c.Caller.AppID
	method := c.Request.Path
	switch method {
	case methodAddEvent:
		return decodeAndServe(c, func(sent *event) (proto.Message, error) { return nil, e.serveAddEvent(ctx, c.ID, expected, sent) })
	case methodCreate, methodCreateUnique:
		return decodeAndServe(c, func(req *protos.CreateWorkflowInstanceRequest) (proto.Message, error) {
			// A sidecar of Dapr 1.19 asks for a unique id with a field, and not with methodCreateUnique.
			more := new(proto119.CreateWorkflowInstanceRequest)
			if err := proto119.Read(req, more); err != nil {
				return nil, refusal{status.Convert(err)}
			}
			unique := method == methodCreateUnique || more.GetEnforceUniqueInstanceId()
			return e.serveCreate(ctx, c.ID, expected, req, unique)
		})
	case methodPurge:
		return decodeAndServe(c, func(req *protos.PurgeInstancesRequest) (proto.Message, error) {
			n, err := e.servePurge(ctx, c.ID, expected, PurgeOptions{Recursive: req.GetRecursive(), Force: req.GetForce()})
			return &protos.PurgeInstancesResponse{DeletedInstanceCount: int32(n)}, err
		})
	case methodDescribe:
		return decodeAndServe(c, func(when *wrapperspb.StringValue) (proto.Message, error) {
			return e.serveDescribe(ctx, c.ID, c.Caller.AppID, When(when.GetValue()))
		})
	case methodRerun:
		return decodeAndServe(c, func(req *protos.RerunWorkflowFromEventRequest) (proto.Message, error) {
			return nil, e.serveRerun(ctx, c.ID, c.Caller.AppID, req)
		})
	case methodReopen:
		return decodeAndServe(c, func(req *wrapperspb.BytesValue) (proto.Message, error) {
			return e.serveReopen(ctx, c.ID, expected, req.GetValue())
		})
	case methodRaiseOrStart:
		return decodeAndServe(c, func(sent *event) (proto.Message, error) {
			return nil, e.serveRaiseOrStart(ctx, c.ID, c.Caller.AppID, sent)
		})
	}

	// Other apps may not call the remaining methods.
	if c.Caller.AppID != e.opts.AppID {
		return nil, refuse(codes.PermissionDenied, "only the app %s itself may call the method %.100q of its workflows", e.opts.AppID, method)
	}
	switch method {
	case methodRerunFailed, methodRerunForced:
		return decodeAndServe(c, func(req *protos.RerunWorkflowFromEventRequest) (proto.Message, error) {
			return nil, e.serveRerunFromFailure(ctx, c.ID, req.GetSourceInstanceID(), method == methodRerunForced)
		})
	case methodMarkRerun:
		return decodeAndServe(c, func(mark *wrapperspb.BytesValue) (proto.Message, error) {
			return nil, e.serveMarkRerun(ctx, c.ID, expected, mark.GetValue())
		})
	case methodAddOnce:
		return decodeAndServe(c, func(sent *event) (proto.Message, error) { return e.serveAddOnce(ctx, c.ID, sent) })
	case methodWait:
		if c.Request.Header.Get(firstTurnHeader) != "" {
			return e.serveWait(ctx, c.ID, untilFirstTurn)
		}
		return decodeAndServe(c, func(condition *wrapperspb.StringValue) (proto.Message, error) {
			return e.serveWait(ctx, c.ID, condition.GetValue())
		})
	case methodAdmitOrdered, methodAdmitLimited:
		return decodeAndServe(c, func(ticket *wrapperspb.UInt64Value) (proto.Message, error) {
			return e.serveAdmit(ctx, c.ID, method, ticket.GetValue())
		})
	case methodRecover:
		return nil, e.serveRecover(ctx, c.ID, expected.onlyWork)
	case methodGiveUp:
		return decodeAndServe(c, func(giveUp *wrapperspb.BoolValue) (proto.Message, error) {
			if !giveUp.GetValue() {
				return nil, errNoMethod(c)
			}
			return e.serveGiveUp(ctx, c.ID)
		})
	case methodTroubles:
		return e.serveTroubles(c.ID)
	}
	return nil, errNoMethod(c)
}

func errNoMethod(c *host.Call) error {
	return refuse(codes.Unimplemented, "the type %s has no method %.100q", c.Type, c.Request.Path)
}

// decodeAndServe passes the body of a call to a function.
func decodeAndServe[T any, M interface {
	*T
	proto.Message
}](c *host.Call, serve func(M) (proto.Message, error)) (proto.Message, error) {
	body := M(new(T))
	if err := proto.Unmarshal(c.Request.Data, body); err != nil {
		return nil, refuse(codes.InvalidArgument, "the body of %s is invalid: %v", c.Request.Path, err)
	}
	return serve(body)
}

// addressOf returns the address of an instance in the app that the router of a request names. The owner there
// checks its access policies, as for the calls of a parent.
func (e *Engine) addressOf(req proto.Message, id string) (address, error) {
	appID, _, err := proto119.Target(req)
	if appID == e.opts.AppID {
		appID = ""
	}
	return address{appID: appID, id: id}, err
}
