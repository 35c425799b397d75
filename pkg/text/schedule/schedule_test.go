package schedule_test

import (
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// now is the Friday before Europe's summer time begins.
var now = time.Date(2030, time.March, 29, 12, 0, 0, 0, time.UTC)

// firings returns the first four, without the year.
func firings(p schedule.Plan) string {
	var times []string
	for at, more := p.First, true; more && len(times) < 4; at, more = p.Next(at, uint32(len(times))) {
		times = append(times, at.UTC().Format("01-02T15:04:05.999"))
	}
	return strings.Join(times, " ")
}

func TestParseTime(t *testing.T) {
	for text, want := range map[string]string{
		"0h0m5s0ms":                   "2030-03-29T12:00:05Z",
		"0h0m5s0ms0μs":                "2030-03-29T12:00:05Z",
		"-1s":                         "2030-03-29T11:59:59Z",
		"PT1H2M3S":                    "2030-03-29T13:02:03Z",
		"P1Y1M1W1DT1M":                "2031-05-07T12:01:00Z",
		"P1DT":                        "2030-03-30T12:00:00Z",
		"2552-01-01T00:00:00.5+01:00": "2551-12-31T23:00:00.5Z",
	} {
		got, err := schedule.ParseTime(text, now)
		require.NoError(t, err, text)
		assert.Equal(t, want, got.UTC().Format(time.RFC3339Nano), text)
	}
	for _, text := range []string{
		"", "5", "P", "Pfoo", "PT1.S", "PT-1S", "PT+1S", "PT1S1M", "P1H", "PT5", "R2/PT1S", "PT9999999999H", "P9000Y",
		"2030-01-01", "2030-01-01T00:00:00", strings.Repeat("1s", 600),
	} {
		_, err := schedule.ParseTime(text, now)
		assert.Error(t, err, text)
	}
}

func TestJobs(t *testing.T) {
	for want, spec := range map[string]schedule.Spec{
		"03-29T12:00:10": {DueTime: "10s", Repeats: new(uint32(1))},
		"03-29T12:00:01 03-29T12:00:02 03-29T12:00:03":                {Schedule: "@every 1s", TTL: "3s"},
		"03-29T12:01:00 03-29T12:01:01 03-29T12:01:02":                {Schedule: "@every 1s", TTL: "3s", DueTime: "1m"},
		"03-29T12:00:00.001 03-29T12:00:00.002":                       {Schedule: "@every 1ms", Repeats: new(uint32(2))},
		"03-29T12:00:00 03-29T12:00:00":                               {Schedule: "@every 0s", Repeats: new(uint32(2))},
		"03-29T12:00:00 03-30T00:00:00 03-31T00:00:00":                {Schedule: "@daily", DueTime: "0s", TTL: "P2D"},
		"04-01T09:30:00 04-02T09:30:00":                               {Schedule: "0 30 9 * * MON-FRI", TTL: "2030-04-03T00:00:00Z"},
		"03-30T08:00:00 03-31T07:00:00 04-01T07:00:00 04-02T07:00:00": {Schedule: "CRON_TZ=Europe/Berlin 0 0 9 * * *"},
		"03-30T01:30:00 03-31T01:00:00 04-01T00:30:00 04-02T00:30:00": {Schedule: "TZ=Europe/Berlin 0 30 2 * * *"},
		"10-27T00:30:00 10-28T01:30:00":                               {Schedule: "TZ=Europe/Berlin 0 30 2 * * *", DueTime: "2030-10-27T00:30:00Z", TTL: "36h"},
		"12-29T00:00:00 12-30T10:00:00":                               {Schedule: "TZ=Pacific/Apia 0 0 0 * * SAT", DueTime: "2011-12-29T00:00:00Z", Repeats: new(uint32(2))},
	} {
		plan, err := schedule.ForJob(spec, now.In(time.FixedZone("east", 5*3600)))
		require.NoError(t, err, want)
		assert.Equal(t, want, firings(plan))
	}
}

// Each firing must be the first half hour at which the wall clock has reached a matching time.
func TestCronOnDaysWithoutAMidnight(t *testing.T) {
	for _, name := range []string{"Africa/Cairo", "America/Santiago", "America/Havana", "Asia/Beirut", "Australia/Lord_Howe", "Europe/Berlin"} {
		zone, err := time.LoadLocation(name)
		require.NoError(t, err)
		for fields, matches := range map[string]func(time.Time) bool{
			"0 0 12 * * FRI":    func(t time.Time) bool { return t.Format("Mon 15:04") == "Fri 12:00" },
			"0 0 9 * * SUN-THU": func(t time.Time) bool { return t.Format("15:04") == "09:00" && t.Weekday() <= time.Thursday },
			"0 30 0,2 * * SUN":  func(t time.Time) bool { return t.Weekday() == time.Sunday && t.Minute() == 30 && t.Hour()|2 == 2 },
			"@daily":            func(t time.Time) bool { return t.Format("15:04") == "00:00" },
		} {
			s, err := schedule.Parse("CRON_TZ=" + name + " " + fields)
			require.NoError(t, err)
			previous := time.Date(2040, time.February, 1, 0, 0, 0, 0, time.UTC) // a leap year
			wallClock := func(t time.Time) time.Time {
				_, offset := t.In(zone).Zone()
				return t.Add(time.Duration(offset) * time.Second)
			}
			reached := wallClock(previous)
			for at := previous.Add(30 * time.Minute); at.Year() < 2041 || at.Month() == time.January; at = at.Add(30 * time.Minute) {
				fires := false
				for reached.Before(wallClock(at)) {
					reached = reached.Add(30 * time.Minute)
					fires = fires || matches(reached)
				}
				if fires {
					previous, _ = s.Next(previous)
					require.Equal(t, at, previous, "%s in %s", fields, name)
				}
			}
		}
	}
}

func TestBadJobs(t *testing.T) {
	for want, spec := range map[string]schedule.Spec{
		"schedule: a job needs":      {},
		"six fields":                 {Schedule: "* * * * *"},
		"bad location":               {Schedule: "TZ=Mars/Olympus @daily"},
		"not supported for @every":   {Schedule: "TZ=UTC @every 1s"},
		"negative":                   {Schedule: "@every -1s"},
		"empty field":                {Schedule: ", * * * * *"},
		"matches no time":            {Schedule: "0 0 0 30 2 *"},
		"repeats: must be":           {Schedule: "@daily", Repeats: new(uint32(0))},
		"repeats: more than one":     {DueTime: "1s", Repeats: new(uint32(2))},
		`dueTime: "soon"`:            {DueTime: "soon"},
		`ttl: "long"`:                {Schedule: "@daily", TTL: "long"},
		"has already expired at the": {Schedule: "@daily", TTL: "2020-01-01T00:00:00Z"},
	} {
		_, err := schedule.ForJob(spec, now)
		assert.ErrorContains(t, err, want)
	}
}

func TestTimersAndReminders(t *testing.T) {
	for _, c := range []struct{ dueTime, period, ttl, schedule, want string }{
		{"", "", "", "", "03-29T12:00:00"},
		{"1s", "0h0m0s0ms", "1m", "", "03-29T12:00:01"},
		{"", "PT1S", "3s", "@every 1s", "03-29T12:00:00 03-29T12:00:01 03-29T12:00:02"},
		{"PT1M", "R2/PT90S", "", "@every 1m30s", "03-29T12:01:00 03-29T12:02:30"},
		{"", "@every 1h", "61m", "@every 1h0m0s", "03-29T12:00:00 03-29T13:00:00"},
		{"p1d", "R2/P1W", "", "@every 168h0m0s", "03-30T12:00:00 04-06T12:00:00"},
		{"", "p1mt0.5s", "p2m", "@every P1MT0H0M0.5S", "03-29T12:00:00 04-29T12:00:00.5"},
		{"", "R-1/PT1H", "", "@every 1h0m0s", "03-29T12:00:00 03-29T13:00:00 03-29T14:00:00 03-29T15:00:00"},
		{"1s", "-1ms", "", "", "03-29T12:00:01"},
		{"1s", "1s", "0h0m0s0ms", "", "03-29T12:00:01"},
		{"1s", "R3/PT", "", "", "03-29T12:00:01"},
	} {
		timer, err := schedule.ForTimer(c.dueTime, c.period, c.ttl, now)
		require.NoError(t, err)
		assert.Equal(t, c.want, firings(timer))
		spec, err := schedule.ForReminder(c.dueTime, c.period, c.ttl, now)
		require.NoError(t, err)
		assert.Equal(t, c.schedule, spec.Schedule)
		reminder, err := schedule.ForJob(spec, now)
		require.NoError(t, err)
		assert.Equal(t, c.want, firings(reminder))
	}

	timer, err := schedule.ForTimer("", "R3/P1M", "", now)
	require.NoError(t, err)
	assert.Equal(t, "03-29T12:00:00 04-29T12:00:00 05-29T12:00:00", firings(timer))
	for _, period := range []string{"often", "R", "Rx/PT1S", "R5/often", "R4294967296/PT1S", "@every "} {
		_, err := schedule.ForTimer("", period, "", now)
		assert.ErrorContains(t, err, "period: ", period)
	}
}

func TestNextAfterKeepsTheRhythm(t *testing.T) {
	later := now.Add(50 * time.Hour)
	for text, want := range map[string]time.Duration{"@every 7h": 56 * time.Hour, "@every 25h": 75 * time.Hour, "@daily": 60 * time.Hour} {
		s, err := schedule.Parse(text)
		require.NoError(t, err)
		next, ok := s.NextAfter(now, later)
		assert.True(t, ok)
		assert.Equal(t, want, next.Sub(now), text)
	}
	timer, err := schedule.ForTimer("", "P1D", "", now)
	require.NoError(t, err)
	next, _ := timer.NextAfter(now, later, 1)
	assert.Equal(t, 72*time.Hour, next.Sub(now))
}

func FuzzJob(f *testing.F) {
	f.Add("PT1S", "@every 1s", "P1Y", uint32(0))
	f.Add("2018-11-03T23:00:00-03:00", "TZ=America/Sao_Paulo 0 0 0 * * SUN", "", uint32(0))
	f.Add("", "CRON_TZ=Australia/Lord_Howe 0 */7 1-3 1,15 * ?", "1000h", uint32(12345678))
	f.Fuzz(func(t *testing.T, dueTime, text, ttl string, seconds uint32) {
		plan, err := schedule.ForJob(schedule.Spec{DueTime: dueTime, Schedule: text, TTL: ttl}, now.Add(time.Duration(seconds)*time.Second))
		if err != nil {
			return
		}
		require.False(t, plan.First.IsZero())
		if next, ok := plan.Next(plan.First, 1); ok {
			require.True(t, next.After(plan.First) || next.Equal(plan.First) && strings.HasPrefix(text, "@every"), "%v follows %v", next, plan.First)
		}
	})
}

func FuzzReminder(f *testing.F) {
	f.Add("0h0m5s0ms", "R5/PT10S", "2552-01-01T00:00:00Z")
	f.Add("P1Y2M3W4DT5H6M7S", "1.5ms", "PT1M")
	f.Fuzz(func(t *testing.T, dueTime, period, ttl string) {
		spec, err := schedule.ForReminder(dueTime, period, ttl, now)
		if err != nil {
			return
		}
		timer, err := schedule.ForTimer(dueTime, period, ttl, now)
		require.NoError(t, err)
		job, err := schedule.ForJob(spec, now)
		require.NoError(t, err)
		require.Equal(t, firings(timer), firings(job))
	})
}

func TestZeroDueTimeMeansNow(t *testing.T) {
	created := time.Date(2030, time.January, 1, 0, 0, 0, 0, time.UTC)
	for _, zero := range []string{"0001-01-01T00:00:00Z", "1970-01-01T00:00:00Z"} {
		plan, err := schedule.ForJob(schedule.Spec{DueTime: zero, Schedule: "@every 1s", TTL: "1m"}, created)
		require.NoError(t, err)
		require.Equal(t, created, plan.First)
		require.Equal(t, created.Add(time.Minute), plan.Expiry)
	}
}
