package schedule_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/dapr/kit/cron"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// step divides the offsets of all zones below, and the minutes of all schedules.
const step = 15 * time.Minute

// These zones change at midnight, by half an hour, by two hours, by a whole day, or four times a year.
var zones = []string{
	"Europe/Berlin", "Europe/Dublin", "America/New_York", "America/Santiago", "America/Havana", "America/St_Johns", "Africa/Cairo",
	"Africa/Casablanca", "Asia/Beirut", "Australia/Lord_Howe", "Pacific/Chatham", "Pacific/Apia", "Antarctica/Troll",
}

func wallClock(t time.Time, zone *time.Location) time.Time {
	_, offset := t.In(zone).Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// watchClock returns the firings of a daemon that looks at the wall clock at each step. With fixed hours, it fires if the
// clock has passed a matching time for the first time.
func watchClock(spec *cron.SpecSchedule, hasFixedHours bool, from, to time.Time) (firings []time.Time) {
	matches := func(wall time.Time) bool {
		return spec.Minute>>wall.Minute()&1 == 1 && spec.Hour>>wall.Hour()&1 == 1 && spec.Dow>>wall.Weekday()&1 == 1
	}
	passed := wallClock(from, spec.Location)
	for now := from.Add(step); now.Before(to); now = now.Add(step) {
		wall := wallClock(now, spec.Location)
		fires := !hasFixedHours && matches(wall)
		for hasFixedHours && passed.Before(wall) {
			passed = passed.Add(step)
			fires = fires || matches(passed)
		}
		if fires {
			firings = append(firings, now)
		}
	}
	return firings
}

func TestFiringsAroundChangesOfTheClocks(t *testing.T) {
	parser := cron.NewParser(cron.Second | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow)
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
		hours := pick("*", "0-23", "0", "1", "2", "3", "23", "2,3", "1-4", "*/2")
		text := fmt.Sprintf("TZ=%s 0 %s %s * * %s", pick(zones...), pick("0", "30", "45", "*/15"), hours, pick("*", "*", "SUN", "FRI"))
		parsed, err := parser.Parse(text)
		require.NoError(t, err)
		spec := parsed.(*cron.SpecSchedule)
		_, change := time.Date(2010+random.IntN(35), time.Month(1+random.IntN(12)), 1, 0, 0, 0, 0, spec.Location).ZoneBounds()
		if change.IsZero() {
			continue
		}
		previous := change.UTC().Truncate(step).Add(-48 * time.Hour)
		end := previous.Add(96 * time.Hour)
		for _, want := range watchClock(spec, hours != "*" && hours != "0-23", previous, end) {
			between := previous.Add(time.Duration(random.Int64N(int64(want.Sub(previous)))))
			for _, from := range []time.Time{previous, between, want.Add(-time.Second)} {
				require.Equal(t, want, schedule.NextInZone(*spec, from).UTC(), "seed %d: %s after %s", seed, text, from)
			}
			previous = want
		}
		require.False(t, schedule.NextInZone(*spec, previous).Before(end), "seed %d: %s fires again after %s", seed, text, previous)
	}
}
