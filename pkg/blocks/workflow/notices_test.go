package workflow

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/unmatched"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestAnEarlyEventWithASimilarNameIsOnlyAHint(t *testing.T) {
	var out strings.Builder
	b := &Block{unmatched: unmatched.New(nil)}
	b.o.Symptoms = diagnostics.New(telemetry.Discard())
	b.o.Symptoms.EnableNotices(telemetry.NewLogger(&out, telemetry.LogOptions{}))
	wait, early := new(protos.WorkflowResponse), new(protos.WorkflowRequest)
	require.NoError(t, protojson.Unmarshal([]byte(`{"actions": [{"createTimer": {"externalEvent": {"name": "approver_a"}}}]}`), wait))
	require.NoError(t, protojson.Unmarshal([]byte(`{"newEvents": [{"eventRaised": {"name": "approver_b"}}]}`), early))

	b.unmatched.Turn(new(protos.WorkflowRequest), wait)
	b.noteIdleTurn(early, new(protos.WorkflowResponse))

	require.Contains(t, out.String(), `\"kind\":\"hint\",\"title\":\"no step has taken the event approver_b yet\"`)
}

func TestALateWorkerWhoseAppDoesNotListenIsReportedSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		b := new(Block)
		b.o.Symptoms = diagnostics.New(telemetry.Discard())
		b.o.Symptoms.EnableNotices(telemetry.NewLogger(&out, telemetry.LogOptions{}))
		var found []symptom.Symptom
		b.o.Symptoms.AddSource(func(context.Context) []symptom.Symptom { return found })
		work := func(d time.Duration) {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			b.o.Symptoms.Work(ctx)
		}
		work(3 * time.Minute)

		b.expectWorker(t.Context())
		found = []symptom.Symptom{{Subject: symptom.Subject{Kind: symptom.UnreadyWorker}}}
		work(time.Minute)

		require.Contains(t, out.String(), string(symptom.UnreadyWorker))
	})
}
