package schedule_test

import (
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

const day = 24 * time.Hour

// written has durations as the SDKs write them.
var written = []struct {
	by, text string
	want     time.Duration
}{
	{".NET and Java", "49h2m3s4ms", 49*time.Hour + 2*time.Minute + 3004*time.Millisecond},
	{".NET, for jobs", "2m4ms", 2*time.Minute + 4*time.Millisecond},
	{".NET, on a stream", "86400000ms", day},
	{".NET, on a stream", "0.25ms", 250 * time.Microsecond},
	{".NET, after a number of firings", "P2DT", 2 * day},
	{".NET, after a number of firings", "P1DT2H3M4S", 26*time.Hour + 184*time.Second},
	{"Python", "0h0m5s6ms7μs", 5006007 * time.Microsecond},
	{"Python", "0h0m60s0ms0μs", time.Minute},
	{"Go", "1h0m1.5s", time.Hour + 1500*time.Millisecond},
	{"Go", "500µs", 500 * time.Microsecond},
	{"JavaScript, over HTTP", "1m0.25s", 60250 * time.Millisecond},
	{"JavaScript, over HTTP", "p1d", day},
	{"JavaScript, over HTTP", "p2w1dt12h0.5s", 15*day + 12*time.Hour + time.Second/2},
	{"JavaScript, over gRPC", "PT0.001S", time.Millisecond},
	{"JavaScript, over gRPC", "P1W", 7 * day},
	{"protobuf's JSON", "0.100s", 100 * time.Millisecond},
}

func TestEveryFieldReadsTheDurationsOfEverySDK(t *testing.T) {
	for _, w := range written {
		t.Run(w.by+" "+w.text, func(t *testing.T) {
			d, err := schedule.ParseDuration(w.text)
			require.NoError(t, err)
			assert.Equal(t, w.want, d)

			want := schedule.Plan{First: now.Add(w.want), Expiry: now.Add(2 * w.want)}
			job, err := schedule.ForJob(schedule.Spec{DueTime: w.text, Schedule: "@every " + w.text, TTL: w.text}, now)
			require.NoError(t, err)
			timer, err := schedule.ForTimer(w.text, w.text, w.text, now)
			require.NoError(t, err)
			spec, err := schedule.ForReminder(w.text, "R3/"+w.text, w.text, now)
			require.NoError(t, err)
			reminder, err := schedule.ForJob(spec, now)
			require.NoError(t, err)
			for _, plan := range []schedule.Plan{job, timer, reminder} {
				assert.Equal(t, want, schedule.Plan{First: plan.First, Expiry: plan.Expiry})
				next, _ := plan.Schedule.Next(now)
				assert.Equal(t, want.First, next)
			}
		})
	}
}

func TestNegativeAndWrongDurations(t *testing.T) {
	for text, want := range map[string]time.Duration{"-1ms": -time.Millisecond, "-PT1S": -time.Second, "-p1dt1h": -25 * time.Hour} {
		d, err := schedule.ParseDuration(text)
		require.NoError(t, err)
		assert.Equal(t, want, d)
	}
	for text, want := range map[string]string{
		"": "not a duration", "-P": "not a duration", "1y": "P1DT12H", "00:00:05": "1m30s", "P1M": "months or years", "P106752D": "292 years",
		"P99999999999999999999D": "too long", "PT2562048H": "too long",
	} {
		_, err := schedule.ParseDuration(text)
		assert.ErrorContains(t, err, want, text)
	}
}

func TestRemindersAreStoredAsDaprsSchedulerReadsThem(t *testing.T) {
	for text, want := range map[string]string{
		"": "0h0m0s0ms", "1s": "1s", "P1DT": "P1DT", "2031-01-01T00:00:00.5Z": "2031-01-01T00:00:00.5Z",
		"p1d": "24h0m0s0ms", "PT1.0005S": "0h0m1s0ms500us", "-PT1M": "-0h1m0s0ms", "p1y2mt3h": "P1Y2MT3H0M0S",
	} {
		spec, err := schedule.ForReminder(text, "", "", now)
		require.NoError(t, err)
		assert.Equal(t, want, spec.DueTime)
	}
}

// forEverySDK is the intersection of what the parsers of the SDKs for .NET, Java and Python read.
var forEverySDK = regexp.MustCompile(`^\d+h\d+m\d+s\d+ms(\d+us)?$`)

func FuzzDuration(f *testing.F) {
	for _, w := range written {
		f.Add(w.text)
	}
	f.Add("-P1Y2M3W4DT5H6M7.08S")
	f.Fuzz(func(t *testing.T, text string) {
		rewritten := schedule.ForSDKs(text)
		if d, err := schedule.ParseDuration(text); err == nil && d >= 0 {
			require.Regexp(t, forEverySDK, rewritten)
		}
		if at, err := schedule.ParseTime(text, now); err == nil {
			again, err := schedule.ParseTime(rewritten, now)
			require.NoError(t, err)
			require.WithinDuration(t, at, again, time.Microsecond)
		}
		if p, err := schedule.ParsePeriod(text); err == nil {
			require.GreaterOrEqual(t, min(int64(p.Years), int64(p.Months), int64(p.Days), int64(p.Duration)), int64(0))
		}
	})
}
