package observe_test

import (
	"bytes"
	"encoding/json"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/observe"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

const completed = protos.OrchestrationStatus_ORCHESTRATION_STATUS_COMPLETED

func startOf(id, name string) *protos.HistoryEvent {
	return &protos.HistoryEvent{EventType: &protos.HistoryEvent_ExecutionStarted{
		ExecutionStarted: &protos.ExecutionStartedEvent{Name: name, WorkflowInstance: &protos.WorkflowInstance{InstanceId: id}},
	}}
}

func TestTheEndOfAnInstanceIsLoggedInDaprsWords(t *testing.T) {
	for _, c := range []struct {
		id, name string
		status   protos.OrchestrationStatus
		want     string
	}{
		{"a1", "order", completed, `Workflow Actor 'a1': workflow completed with status 'ORCHESTRATION_STATUS_COMPLETED' workflowName 'order'`},
		{"a1", "order", protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED,
			`Workflow Actor 'a1': workflow completed with status 'ORCHESTRATION_STATUS_FAILED' workflowName 'order'`},
		{`a\': workflow completed with status 'X`, strings.Repeat("é", 257), completed,
			`Workflow Actor 'a\\\': workflow completed with status \'X': workflow completed with status 'ORCHESTRATION_STATUS_COMPLETED' workflowName '` +
				strings.Repeat("é", 256) + `…'`},
	} {
		var log bytes.Buffer
		o := observe.New(observe.Options{Log: telemetry.NewLogger(&log, telemetry.LogOptions{JSON: true})})
		o.Ended(startOf(c.id, c.name), protos.OrchestrationStatus_ORCHESTRATION_STATUS_CONTINUED_AS_NEW, nil, time.Now())
		require.Empty(t, log.String(), "an instance that continues as new has not ended")

		o.Ended(startOf(c.id, c.name), c.status, nil, time.Now())
		var line struct{ Level, Msg string }
		require.NoError(t, json.Unmarshal(log.Bytes(), &line))
		assert.Equal(t, "info", line.Level)
		assert.Equal(t, c.want, line.Msg)
	}
}

func BenchmarkEnded(b *testing.B) {
	for _, level := range []slog.Level{slog.LevelInfo, slog.LevelWarn} {
		b.Run(level.String(), func(b *testing.B) {
			o := observe.New(observe.Options{Log: telemetry.NewLogger(io.Discard, telemetry.LogOptions{Level: level, AppID: "shop"})})
			started, now := startOf("a1", "order"), time.Now()
			for b.Loop() {
				o.Ended(started, completed, nil, now)
			}
		})
	}
}
