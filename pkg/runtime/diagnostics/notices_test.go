package diagnostics_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func notifying() (*diagnostics.Recorder, *strings.Builder) {
	r, out := diagnostics.New(telemetry.Discard()), new(strings.Builder)
	r.EnableNotices(telemetry.NewLogger(out, telemetry.LogOptions{}))
	return r, out
}

func TestAFloodOfNoticesHidesNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, out := notifying()
		for range 1000 {
			r.Notify(symptom.Notice{Kind: symptom.NoticeFailure, Title: "flood"})
		}
		r.Notify(symptom.Notice{Kind: symptom.NoticeFailure, Title: "rare", Cause: "postgres://me:hunter2@db/shop"})
		require.Equal(t, 100, strings.Count(out.String(), "flood"))
		require.Contains(t, out.String(), "rare")
		require.NotContains(t, out.String(), "hunter2")
	})
}

func TestAnIdleSidecarRarelyAsksItsSources(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, out := notifying()
		asked := 0
		r.AddSource(func(ctx context.Context) []symptom.Symptom {
			require.True(t, diagnostics.Unasked(ctx))
			asked++
			return []symptom.Symptom{{Subject: symptom.Subject{Kind: symptom.Stuck}}}
		})
		surveysIn := func(d time.Duration) int {
			asked = 0
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			r.Work(ctx)
			return asked
		}
		require.Less(t, surveysIn(time.Hour), 20)
		r.Expect()
		require.Equal(t, 4, surveysIn(45*time.Second))
		require.Equal(t, 1, strings.Count(out.String(), "stuck"))
	})
}

func TestANoticeHidesKeysButNoPathsOrIDs(t *testing.T) {
	const place, id = "/home/ann/sk-learn-experiments-2/app.py:14", "8da4dab25a224b32a9df319fde5f8754"
	fake := strings.Repeat("fake", 5)
	r, out := notifying()
	r.Notify(symptom.Notice{Kind: symptom.NoticeFailure, At: place, Cause: "/srv/shop/" + id + ".json has sk_live_" + fake + " and eyJ" + fake + "." + fake + "." + fake})
	require.Contains(t, out.String(), "/srv/shop/"+id+".json has *** and ***")
	require.Contains(t, out.String(), place)
	require.NotContains(t, out.String(), fake)
}

func TestAWorkerMayConnectSomeTimeBeforeItsAppListens(t *testing.T) {
	for late, notices := range map[time.Duration]int{25 * time.Second: 0, time.Hour: 1} {
		synctest.Test(t, func(t *testing.T) {
			r, out := notifying()
			listens := time.Now().Add(late)
			r.AddSource(func(context.Context) []symptom.Symptom {
				if time.Now().After(listens) {
					return nil
				}
				return []symptom.Symptom{{Subject: symptom.Subject{Kind: symptom.UnreadyWorker}}}
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			r.Work(ctx)
			require.Equal(t, notices, strings.Count(out.String(), string(symptom.UnreadyWorker)))
		})
	}
}
