package testapi_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

func TestSkipFindsTheLastFiring(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	until := now.Add(30*24*time.Hour + 90*time.Second)
	for _, c := range []struct {
		spec schedule.Spec
		want string // empty if nothing is skipped
	}{
		{schedule.Spec{Schedule: "@every 1s"}, "01-31 00:01:30"},
		{schedule.Spec{Schedule: "@every 1m", DueTime: "7s"}, "01-31 00:01:07"},
		{schedule.Spec{Schedule: "* * 9 * * MON"}, "01-28 09:59:59"},
		{schedule.Spec{Schedule: "0 * * * * *", TTL: "48h30s"}, "01-03 00:00:00"},
		{schedule.Spec{Schedule: "@hourly"}, ""},
		{schedule.Spec{Schedule: "@every 1s", Repeats: new(uint32(1000))}, ""},
	} {
		plan, err := schedule.ForJob(c.spec, now)
		require.NoError(t, err)
		var s testapi.Status
		got := ""
		s.Plan(testapi.Probe{Until: until, SkipAbove: 1000, Skip: true}, testapi.Series{
			Name: func() string { return "it" }, First: plan.First, Next: plan.Next,
			After:    func(at time.Time) (time.Time, bool) { return plan.NextAfter(plan.First, at, 0) },
			Postpone: func(to time.Time) { got = to.Format("01-02 15:04:05") },
		})
		assert.Equal(t, c.want, got, c.spec.Schedule)
		assert.Equal(t, c.want != "", s.Firings == 1 && s.SkippedCount == 1, c.spec.Schedule)
	}
}

func TestTimelineCountsTheJumpsSinceARealTime(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	// The first line is of a release that did not record the time.
	lines := fmt.Sprintf("%d\n%d %s\n", time.Hour, 25*time.Hour, now.Add(-time.Hour).Format(time.RFC3339Nano))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "offset"), []byte(lines), 0o600))
	timeline, err := testapi.ReadTimeline(dir)
	require.NoError(t, err)
	assert.Equal(t, 25*time.Hour, timeline.Offset())
	assert.Equal(t, 26*time.Hour, timeline.Since(now.Add(-2*time.Hour)).Round(time.Hour))
	assert.Zero(t, timeline.Since(now).Round(time.Hour))
}
