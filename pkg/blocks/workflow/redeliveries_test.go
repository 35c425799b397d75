package workflow

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestRedeliveriesAreAwaitedForAMinuteAfterEachOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o outages
		wait := func(receiving bool, since ...time.Time) time.Duration {
			rest, _ := o.wait(receiving, since...)
			return rest
		}
		started := time.Now()
		time.Sleep(20 * time.Second)
		assert.Equal(t, 40*time.Second, wait(true, started, time.Time{}))
		time.Sleep(time.Hour)
		assert.Zero(t, wait(true, started, time.Time{}))
		assert.Equal(t, time.Minute, wait(true, started, time.Now()), "the broker is back")
		o.noteFailure()
		assert.Equal(t, time.Minute, wait(true, started), "the store was away")

		for _, minutes := range []int{1, 1, 2, 4, 8, 16, 32, 60, 60} {
			rest := wait(false)
			assert.Equal(t, time.Duration(minutes)*time.Minute, rest)
			time.Sleep(rest)
		}
		assert.Zero(t, wait(true, started))
		assert.Equal(t, time.Minute, wait(false), "this is another outage")
	})
}
