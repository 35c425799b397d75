package pubsub

import (
	"context"
	"testing"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/delayed"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// refusingScheduler fails each change with a code.
type refusingScheduler struct {
	delayed.Scheduler
	code codes.Code
}

func (s refusingScheduler) Schedule(context.Context, *schedulerv1.ScheduleJobRequest) error {
	return status.Error(s.code, "refused")
}

func (s refusingScheduler) Delete(context.Context, *schedulerv1.DeleteJobRequest) error {
	return status.Error(s.code, "refused")
}

func TestErrorsOfTheSchedulerReachThePublisher(t *testing.T) {
	for _, tt := range []struct {
		scheduler, grpc codes.Code
		http            int
	}{
		{codes.InvalidArgument, codes.InvalidArgument, 400},
		{codes.ResourceExhausted, codes.ResourceExhausted, 429},
		{codes.Unavailable, codes.Unavailable, 503},
		{codes.FailedPrecondition, codes.FailedPrecondition, 500},
		{codes.PermissionDenied, codes.Internal, 500},
	} {
		b := New(Options{AppID: "app1", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app1"), Scheduler: refusingScheduler{code: tt.scheduler}})
		require.NoError(t, b.Components().Open(t.Context(), component.Spec{Name: "pubsub", Type: "pubsub.fake", Version: "v1"}))
		for verb, metadata := range map[string]map[string]string{
			"delay the event":          {"deliverAfter": "1h"},
			"cancel the delayed event": {"deliverKey": "k", "deliverCancel": "true"},
		} {
			var e *apierror.Error
			require.ErrorAs(t, b.Publish(t.Context(), "pubsub", "t", envelope.Event{Metadata: metadata}), &e)
			assert.Equal(t, "cannot "+verb+" for topic t in pubsub pubsub: refused", e.Message)
			assert.Equal(t, "ERR_PUBSUB_DELAY", e.Code)
			assert.Equal(t, tt.grpc, e.GRPC, tt.scheduler)
			assert.Equal(t, tt.http, e.HTTP, tt.scheduler)
		}
	}
}
