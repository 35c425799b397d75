package outbound

import (
	"context"
	"errors"
	"strconv"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// recorded says where the results of a target's attempts go. The zero value records none.
type recorded struct {
	in *diagnostics.Recorder
	as symptom.Subject
}

func recordedAs(rules *resiliency.Rules, kind symptom.Kind, name string) recorded {
	if rules == nil {
		return recorded{}
	}
	return recorded{rules.Symptoms, symptom.Subject{Kind: kind, Name: name}}
}

// Unwatched returns a copy of the target for the sidecar's own lookups, which say nothing about what the app finds.
func (t *Target) Unwatched() *Target {
	unwatched := *t
	unwatched.isWatched = false
	return &unwatched
}

// begin notes the start of an attempt, so that a target that hangs has a symptom whoever gives up first.
func (t *Target) begin(ctx context.Context, operation int) diagnostics.Call {
	if !t.isWatched || symptom.IsIntrospection(ctx) {
		return diagnostics.Call{}
	}
	return t.recorded.in.Begin(t.recorded.as, operation, t.pace)
}

// end ends the result of begin.
func end(ctx context.Context, call diagnostics.Call, err error) {
	switch {
	case err == nil:
		call.Served()
	case errors.Is(err, errclass.Missing):
		call.Missed(err, true)
	case ctx.Err() != nil:
		call.GivenUp()
	default:
		call.Failed()
	}
}

// record notes the result of an attempt. Each operation is recorded separately, so that reads do not hide
// failing writes.
func (t *Target) record(ctx context.Context, operation int, err error) {
	r := &t.recorded
	nothingToRecord := err == nil && !r.in.Failing()
	if nothingToRecord || errors.Is(ctx.Err(), context.Canceled) || symptom.IsIntrospection(ctx) {
		return
	}
	item := strconv.Itoa(operation)
	switch {
	case r.as.Kind == symptom.Events && errors.Is(err, errclass.AppAway):
		return
	case r.as.Kind == symptom.Component && t.isNormalResult(err):
		err = nil
	case t.isMistake(err):
		item = "" // a wrong request says nothing about the component while anything else works
	}
	r.in.Record(r.as, item, err)
}

// isNormalResult also recognizes the statuses with which search and vector stores say whether something exists.
func (t *Target) isNormalResult(err error) bool {
	code := status.Code(err)
	tellsExistence := t.isMistake(err) && (code == codes.NotFound || code == codes.AlreadyExists)
	return tellsExistence || errclass.IsNormalResult(err)
}
