package actor

import (
	"context"
	"errors"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/internal/encoding/actorexception"
	"github.com/hyperdapr/dapr/pkg/internal/observability/symptom"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// recordedCall is Host.Call for the actors of apps, and records the result. Workflows have symptoms of their own.
func (b *Block) recordedCall(ctx context.Context, c host.Call) (*app.Response, error) {
	method := c.Request.Path // the call may change the request
	resp, err := b.host.Call(ctx, c)
	failure := err
	if err == nil && resp != nil && resp.Header[errorHeader] != nil { // some SDKs return 200 with an exception
		failure = errors.New(actorexception.Text(resp.Data))
	}
	nothingToRecord := failure == nil && !b.o.Symptoms.Failing()
	if nothingToRecord || errors.Is(ctx.Err(), context.Canceled) || reservedactor.Is(c.Type) {
		return resp, err
	}
	s, item := symptom.Subject{Kind: symptom.Actor, Name: c.Type}, "the method "+method
	if c.Reminder != nil {
		s.Kind, item = symptom.Reminders, c.Reminder.GetName()+" of the actor "+c.ID
	}
	if failure != nil {
		failure = fmt.Errorf("%s: %w", item, failure)
	}
	b.o.Symptoms.Record(s, item, failure)
	return resp, err
}
