package traces_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/local/traces"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// BenchmarkReceive stores a sidecar's request with the spans of 32 workflows. A full store also deletes as many.
func BenchmarkReceive(b *testing.B) {
	for _, stored := range []int{0, 200_000} {
		b.Run(fmt.Sprintf("stored=%d", stored), func(b *testing.B) {
			store, err := traces.Open(b.TempDir())
			require.NoError(b, err)
			defer store.Close()
			for count := 0; count < stored; {
				spans := spansOfWorkflows()
				require.NoError(b, store.Add(b.Context(), spans))
				count += len(spans)
			}
			handler := store.NewServer().Handler
			b.ReportAllocs()
			for b.Loop() {
				b.StopTimer()
				body, err := json.Marshal(spansOfWorkflows())
				require.NoError(b, err)
				b.StartTimer()
				w := httptest.NewRecorder()
				handler.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "http://localhost/api/v2/spans", bytes.NewReader(body)))
				require.Equal(b, http.StatusAccepted, w.Code)
			}
		})
	}
}

// spansOfWorkflows returns 12 spans of each of 32 new traces, which take turns.
func spansOfWorkflows() []zipkin.Span {
	newID := func() string { return fmt.Sprintf("%016x", rand.Uint64()) }
	traceIDs := make([]string, 32)
	for i := range traceIDs {
		traceIDs[i] = newID() + newID()
	}
	var spans []zipkin.Span
	for step := range 12 {
		for _, trace := range traceIDs {
			s := span("orders", trace, newID(), trace[:16], map[string]string{
				"durabletask.type": "activity", "durabletask.task.name": "step",
				"durabletask.task.instance_id": trace, "durabletask.task.task_id": strconv.Itoa(step),
			})
			s.Name, s.Kind, s.Timestamp = "activity||step", "SERVER", time.Now().UnixMicro()
			spans = append(spans, s)
		}
	}
	return spans
}
