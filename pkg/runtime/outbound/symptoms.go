package outbound

import (
	"context"
	"errors"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/internal/observability/introspection"
	"github.com/hyperdapr/dapr/pkg/internal/observability/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/observability/diagnostics"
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

// record notes the result of an attempt. Each operation is recorded separately, so that reads do not hide
// failing writes.
func (t *Target) record(ctx context.Context, operation int, err error) {
	r := &t.recorded
	nothingToRecord := err == nil && !r.in.Failing()
	if nothingToRecord || errors.Is(ctx.Err(), context.Canceled) || introspection.Marked(ctx) {
		return
	}
	item := strconv.Itoa(operation)
	if t.isMistake(err) {
		item = "" // a conflict of ETags is normal while anything else works
	}
	r.in.Record(r.as, item, err)
}
