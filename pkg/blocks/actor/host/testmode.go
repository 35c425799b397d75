package host

import (
	"cmp"
	"errors"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
)

// tested adds the app's injected faults to the target of a turn. record takes the result, and records the call if it
// comes from another app.
func (h *Host) tested(hooks testhooks.Hooks, target *outbound.Target, c *Call) (record func(*app.Response, error)) {
	target.Fault = outbound.Inject(hooks, testapi.Site{Name: cmp.Or(c.Reminder.GetName(), c.Request.Path)})
	if c.Reminder != nil || c.Caller.AppID == h.o.AppID {
		return func(*app.Response, error) {}
	}
	call, body := testapi.Call{
		Time: hooks.Now(), From: c.Caller.AppID, ActorType: c.Type, ActorID: c.ID, Method: c.Request.Path, Query: c.Request.Query,
	}, c.Request.Data
	return func(resp *app.Response, err error) {
		switch status, responded := errors.AsType[resiliency.StatusError](err); {
		case responded:
			call.Status, call.Injected = new(int(status)), errors.As(err, new(testapi.Injected))
		case err != nil:
			call.Error = err.Error()
		case resp != nil:
			call.Status = new(resp.Status)
		}
		hooks.RecordCall(call, body)
	}
}

// DeactivateAll deactivates each active actor after its running turns, and returns their number. It does not wait.
func (h *Host) DeactivateAll() (active int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, all := range h.overruns {
		for _, o := range all {
			o.cancel() // the next test must not wait for it
		}
	}
	for _, t := range h.types {
		for _, m := range t.mailboxes {
			if m.active {
				active++
				h.end(m, Requested)
			}
		}
	}
	return active
}
