package apps_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

var zero = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func at(seconds int) time.Time { return zero.Add(time.Duration(seconds) * time.Second) }

// crashedAfter returns the history of an app that has crashed after each of the uptimes, and when it has started again.
func crashedAfter(uptimes ...int) (h apps.History, now int) {
	for _, uptime := range uptimes {
		h.Start(at(now))
		now += uptime
		h.Exit(at(now), "it exited with code 1")
	}
	h.Start(at(now))
	return h, now
}

func TestACrashLoopLastsUntilTheAppHasProvedItself(t *testing.T) {
	for name, c := range map[string]struct {
		uptimes []int
		lasts   int
	}{
		"one crash":             {[]int{1}, 0},
		"a late database":       {[]int{0, 0, 0}, 30},
		"every 40 seconds":      {[]int{40, 40}, 80},
		"every 8 minutes":       {[]int{480, 480}, 600},
		"once a day":            {[]int{86400, 86400}, 0},
		"long after a bad hour": {[]int{1, 1, 1, 3600}, 0},
	} {
		h, now := crashedAfter(c.uptimes...)
		assert.Equal(t, c.lasts > 0, h.Loops(at(now+max(c.lasts-1, 0))), name)
		assert.False(t, h.Loops(at(now+c.lasts)), name)
		assert.Equal(t, c.lasts == 0, h.IsStarting(at(now)), name)
	}
}

func TestAChangeOrASuccessEndsACrashLoop(t *testing.T) {
	changed, now := crashedAfter(1, 1)
	finished := changed
	changed.Forgive()
	assert.True(t, changed.IsStarting(at(now)))
	finished.Exit(at(now), "")
	assert.False(t, finished.Loops(at(now)))
}

func TestABuildAddsLimitedTime(t *testing.T) {
	var h apps.History
	h.Start(zero)
	assert.False(t, h.IsStarting(at(30)))
	h.Build(at(200))
	assert.True(t, h.IsStarting(at(229)))
	assert.False(t, h.IsStarting(at(230)))
	h.Build(at(599))
	assert.False(t, h.IsStarting(at(600)))
}

func TestAnExitWithoutAPlannedStartIsNoStart(t *testing.T) {
	var h apps.History
	h.Start(zero)
	h.Exit(at(1), "it exited with code 1")
	assert.False(t, h.IsStarting(at(2)))
	h.Plan(at(2))
	assert.True(t, h.IsStarting(at(2)))
}

func TestOfReadsWhatWasSaved(t *testing.T) {
	h, _ := crashedAfter(1, 1)
	assert.Equal(t, h, apps.HistoryOf(instances.Instance{Extended: map[string]string{apps.HistoryKey: h.JSON()}}))
	assert.Zero(t, apps.HistoryOf(instances.Instance{Extended: map[string]string{apps.HistoryKey: `{"up":true,"due":3}`}}))
}
