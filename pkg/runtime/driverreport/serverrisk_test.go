package driverreport_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

func TestASymptomFollowsTheServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var (
			list  driverreport.Risks
			log   lockedbuffer.Buffer
			reads int
			hangs bool
		)
		harmful := []driverreport.Risk{{Setting: "fsync", Advice: "Turn it on"}}
		risks := harmful
		w := driverreport.WatchRisks(list.Attach(t.Context(), "orders", slog.New(slog.NewTextHandler(&log, nil))), func(ctx context.Context) ([]driverreport.Risk, error) {
			reads++
			if hangs {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return risks, nil
		})
		require.Contains(t, log.String(), `level=WARN msg="Turn it on" component=orders`)
		later := func() []symptom.Symptom {
			time.Sleep(time.Hour)
			return list.Symptoms(t.Context())
		}
		want := []symptom.Symptom{{Subject: symptom.Subject{Kind: symptom.ServerSetting, Name: "orders", Reason: "fsync"}, Error: "Turn it on"}}
		require.Equal(t, want, later())
		require.Equal(t, want, list.Symptoms(t.Context()))
		require.Equal(t, 2, reads, "at the opening, and once for both reports")
		require.Equal(t, 1, strings.Count(log.String(), "\n"))

		hangs = true
		require.Equal(t, want, later(), "the last result stands")
		hangs = false
		risks = nil
		require.Empty(t, later())
		risks = harmful
		require.Equal(t, want, later())
		w.Stop()
		require.Empty(t, later())
	})
}
