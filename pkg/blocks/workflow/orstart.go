package workflow

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/google/uuid"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/observe"
	"github.com/hyperdapr/dapr/pkg/history/workersdk"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// The gRPC metadata with which a call that raises an event asks for an orStart.
const (
	orStartKey    = "dapr-or-start"
	startInputKey = "dapr-start-input"
	eventIDKey    = "dapr-event-id"
)

// orStart is what a client adds to an event that starts its instance if needed.
type orStart struct {
	workflow, input string
	// eventID lets the instance recognize a repeated request, or is empty.
	eventID string
}

func orStartOf(md metadata.MD) orStart {
	return orStart{workflow: strings.Join(md[orStartKey], ","), input: strings.Join(md[startInputKey], ","), eventID: strings.Join(md[eventIDKey], ",")}
}

func (m management) raiseOrStart(w http.ResponseWriter, r *http.Request) error {
	options, err := optionsInURL(r, orStartParams)
	if err != nil {
		return err
	}
	if len(options) > 0 {
		return errInvalid(codeBadRequest, "a start by an event takes no ordering key or other option: remove the parameters %s*, or start the instance first", optionPrefix)
	}
	data, err := httpapi.ReadBody(r)
	if err != nil {
		return err
	}
	req := &protos.RaiseEventRequest{InstanceId: idOf(r), Name: httpapi.Param(r, "eventName"), Input: payload(data)}
	err = cmp.Or(checkText("name of the event", req.GetName()), checkText("data of the event", string(data)), setTargetApp(req, httpapi.Query(r, "appID")))
	if err != nil {
		return err
	}
	o := orStart{workflow: httpapi.Param(r, "name"), input: httpapi.Query(r, "input"), eventID: httpapi.Query(r, "eventID")}
	if err := m.block.raiseOrStart(traced(r), req, o); err != nil {
		return raising.fail(req.GetInstanceId(), err)
	}
	return httpapi.WriteJSON(w, http.StatusAccepted, struct{}{})
}

func (b *Block) raiseOrStart(ctx context.Context, req *protos.RaiseEventRequest, o orStart) error {
	start, err := b.startFor(ctx, req, o.workflow, []byte(o.input))
	if err != nil {
		return err
	}
	n, err := b.needFor(req, services)
	if err != nil {
		return err
	}
	// The prefix keeps the ID apart from the keys of subscriptions. Even without an ID, the sidecar may repeat its call.
	key := "api " + cmp.Or(o.eventID, uuid.NewString())
	return b.do(ctx, observe.AddEvent, n, func(ctx context.Context) error {
		if full := b.checkQuota(ctx); full != nil && !b.isActive(ctx, req) {
			return full
		}
		return b.engine.RaiseOrStart(ctx, req, start, key)
	})
}

// isActive reports whether the instance of a request is known to exist, and not to have ended.
func (b *Block) isActive(ctx context.Context, req *protos.RaiseEventRequest) bool {
	get := &protos.GetInstanceRequest{InstanceId: req.GetInstanceId()}
	if copyTargetApp(get, req) != nil {
		return false
	}
	s, err := b.get(ctx, get)
	return err == nil && s.GetCompletedTimestamp() == nil
}

// startFor returns the start that travels with an event. It refuses one that no worker could get, which would stall the instance.
func (b *Block) startFor(ctx context.Context, req *protos.RaiseEventRequest, workflow string, input []byte) (*protos.CreateInstanceRequest, error) {
	if workflow == "" {
		return nil, errInvalid("ERR_WORKFLOW_NAME_MISSING", "the name of the workflow to start is empty")
	}
	if size, limit := len(req.GetInput().GetValue())+len(input), b.pool.MaxPayload(); size > limit {
		return nil, errInvalid(codeBadRequest, "the event and the input have %d bytes, and a workflow takes at most %d: pass less, or raise --max-body-size", size, limit)
	}
	start := &protos.CreateInstanceRequest{Name: workflow, Input: payload(input)}
	if link := tracing.FromContext(ctx); link.Parent != "" {
		start.ParentTraceContext = &protos.TraceContext{TraceParent: link.Parent, TraceState: payload([]byte(link.State))}
	}
	return start, cmp.Or(checkText("name of the workflow", workflow), checkText("input", string(input)))
}

// replay implements engine.Options.Replay.
func (b *Block) replay(ctx context.Context, req *protos.WorkflowRequest) (*protos.WorkflowResponse, error) {
	if b.o.MCP != nil {
		if res := b.o.MCP.Turn(req); res != nil {
			return res, nil
		}
	}
	return b.pool.Replay(ctx, b.matcher.InOrder(req))
}

// recordsWaits repeats its last result while no worker is connected, because a worker may leave right after its response.
func (b *Block) recordsWaits() bool {
	switch {
	case b.pool.HasSDK(func(sdk workersdk.SDK) bool { return !sdk.RecordsWaits }):
		b.recordedWaits.Store(false)
	case b.pool.HasSDK(func(sdk workersdk.SDK) bool { return sdk.RecordsWaits }):
		b.recordedWaits.Store(true)
	}
	return b.recordedWaits.Load()
}

func (b *Block) readsAllEvents(workflow string) bool {
	return slices.Contains(b.config.Load().Spec.Workflow.ReadsAllEvents, workflow)
}
