package actor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/actorexception"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/workload"
)

// InvokeForEvent implements Invoke of events.Routes.
func (b *Block) InvokeForEvent(ctx context.Context, c events.Call) error {
	actor := Ref{Type: c.Type, ID: c.ID}
	if err := checkActor(actor); err != nil {
		return fmt.Errorf("%w: %w", events.ErrRefused, err)
	}
	c.Header.Set("Content-Type", "application/json")
	resp, err := b.Invoke(ctx, actor, &app.Request{Verb: http.MethodPut, Path: c.Method, Header: c.Header, Data: c.Input, ContentLength: int64(len(c.Input))})
	switch {
	case err == nil && resp.Header[errorHeader] != nil: // some SDKs return 200 with an exception
		return newAppError(http.StatusInternalServerError, false, c.Method, actorexception.Text(resp.Data))
	case reachesNoActor(err):
		return fmt.Errorf("%w: %w", events.ErrUnavailable, err)
	case isAny(err, host.ErrNotRun, host.ErrMoved, host.ErrFull, app.ErrBusy, admission.ErrBusy, resiliency.ErrRefused, placementclient.ErrMoving):
		return fmt.Errorf("%w: %w", events.ErrBlocked, err)
	}
	return err
}

func isAny(err error, causes ...error) bool {
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// reachesNoActor reports whether a call has failed because nobody can run any actor of its type at the moment.
func reachesNoActor(err error) bool {
	if isAny(err, placementclient.ErrNoPlacement, placementclient.ErrNoHost, state.ErrImporting) {
		return true
	}
	e, ok := errors.AsType[*apierror.Error](err)
	return ok && e.Code == codeNoRuntime || errors.As(err, new(*workload.AsleepError))
}
