package invoke

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// deliver sends a call to its session of "dapr run --join", or else to the sidecar's own app.
func (b *Block) deliver(ctx context.Context, req *app.Request) (resp *app.Response, err error) {
	defer func() {
		if err == nil {
			removeSignals(resp)
		}
	}()
	for {
		session := b.o.Sessions.Pick(req.Header["Baggage"]...)
		if session == nil {
			break
		}
		resp, err := session.App.Invoke(ctx, req)
		if err == nil {
			return resp, nil
		}
		if !session.Gone(err) {
			return nil, unrepeatable(fmt.Errorf("the session %s: %w", session.Name, err))
		}
	}
	if b.o.App == nil {
		return nil, status.Error(codes.Internal, errNoApp.Error())
	}
	request := b.o.Rules.Admission().NewRequest(b.whileDraining(ctx))
	admission.AddBody(request, len(req.Data))
	resp, err = b.o.App.Invoke(request, req)
	if b.o.Sessions.IsHolder() {
		err = unrepeatable(err)
	}
	return resp, err
}

// unrepeatable keeps callers from retrying a call that may have reached a session, whatever its method. A retry
// could reach the deployed app.
func unrepeatable(err error) error {
	if status.Code(err) != codes.Unavailable || errors.Is(err, app.ErrUnreachable) {
		return err
	}
	return status.Error(codes.Internal, "the session's app has not responded: "+withoutCode{err}.Error())
}

// marked reports whether an outgoing call is meant for a session. Without the opt-in, baggage changes nothing.
func (b *Block) marked(baggage []string) bool {
	return b.o.Sessions != nil && joinapi.Marked(baggage...) != ""
}
