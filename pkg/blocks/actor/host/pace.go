package host

import (
	"context"
	"maps"
	"net/http"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// runFiring runs the turn of a reminder or a timer when the components have room for its work. The actor's host does
// that, and not the sidecar that got the firing, because the turn uses the host's queues. A firing that fails during an
// overload runs again here a few times, before its failure policy sees a failure.
func (h *Host) runFiring(ctx context.Context, c *Call) (resp *app.Response, err error) {
	err = h.windowOf(c.Type).Run(ctx, ErrNotRun, func() (err error) {
		resp, err = h.runTurn(ctx, c.clone())
		return err
	})
	return resp, err
}

// excuse marks the failure of a turn that an overload may have caused, unless it is that of a reminder without retries.
func (h *Host) excuse(ctx context.Context, c *Call, overload admission.Watch, err error) error {
	hasPolicy := c.Reminder != nil && !c.Reminder.GetIsTimer() && !reservedactor.Is(c.Type) && h.o.AllowsRetry != nil
	if hasPolicy && (!overload.Overloaded() || !h.o.AllowsRetry(ctx, c)) {
		return err
	}
	return overload.Excuse(err)
}

func (h *Host) windowOf(actorType string) *admission.Window {
	window, ok := h.windows.Load(actorType)
	if !ok {
		window, _ = h.windows.LoadOrStore(actorType, h.o.Rules.Admission().NewWindow())
	}
	return window.(*admission.Window)
}

// clone returns a copy for one attempt. The handler may change its call, which a later attempt must not see.
func (c *Call) clone() *Call {
	own, request := *c, *c.Request
	own.Request = &request
	request.Header = make(http.Header, len(c.Request.Header)+4) // room for the headers that a turn adds
	maps.Copy(request.Header, c.Request.Header)
	return &own
}
