package schedule_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

func TestDaysAndWeeks(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{"7d": 7 * day, "1w2d": 9 * day, "1d12h30m": day + 750*time.Minute, "-1d1h": -25 * time.Hour, "0d": 0} {
		got, err := schedule.ParseDuration(text)
		require.NoError(t, err, text)
		require.Equal(t, want, got, text)
	}
	for _, text := range []string{"d", "1d1w", "1.5d", "1d2", "1d-1h", "106752d", "106751d24h", "99999999999999999999w"} {
		_, err := schedule.ParseDuration(text)
		require.Error(t, err, text)
	}
	spec, err := schedule.ForReminder("1d", "R2/1w", "30d", time.Now())
	require.NoError(t, err)
	require.Equal(t, []string{"24h0m0s0ms", "@every 168h0m0s", "720h0m0s0ms"}, []string{spec.DueTime, spec.Schedule, spec.TTL}, "older schedulers read these")
}
