package pubsub

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/delayed"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// absentScheduler does not respond.
type absentScheduler struct {
	delayed.Scheduler
	inUse bool
}

func (s absentScheduler) InUse() bool { return s.inUse }

func (absentScheduler) List(context.Context, *schedulerv1.ListJobsRequest) ([]*schedulerv1.NamedJob, error) {
	return nil, status.Error(codes.Unavailable, "not available")
}

func TestASchedulerThatHasNeverRespondedMayHaveEvents(t *testing.T) {
	b := New(Options{AppID: "app1", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app1"), Scheduler: absentScheduler{}})
	_, err := b.cancelDelayed(httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(`{"topic": "t", "all": true}`)))
	require.ErrorContains(t, err, "not available")
	_, err = b.listDelayed(httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/?topic=t", nil))
	require.ErrorContains(t, err, "not available")
}

func TestTheSidecarOfAStoppedAppCountsNoDelayedEvents(t *testing.T) {
	b := New(Options{AppID: "app1", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app1"), Scheduler: absentScheduler{inUse: true}, Kept: new(testapi.KeptApp)})
	var l topicapi.Listing
	b.countDelayed(t.Context(), &l, "")
	require.Equal(t, topicapi.Listing{CanDelay: true, AppStopped: true}, l)
}
