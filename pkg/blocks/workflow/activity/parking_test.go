package activity_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
)

// respondFor ends all attempts of some time with an error, which may be nil, and counts them.
func (c *cluster) respondFor(d time.Duration, err error) (attempts int) {
	over := time.After(d)
	for {
		select {
		case a := <-c.started:
			a.end <- err
			attempts++
		case <-over:
			return attempts
		}
	}
}

func TestUnregisteredActivitiesShareOneProbe(t *testing.T) {
	const tasks = 50
	missing := fmt.Errorf("%w pay", workers.ErrUnregistered)
	for _, replica := range []string{"a", "b"} {
		for _, next := range []string{"a probe succeeds", "the tables change", "a drain", "results are not needed"} {
			t.Run(replica+", "+next, func(t *testing.T) {
				withCluster(t, func(t *testing.T, c *cluster) {
					owner := c.runners["a"]
					c.set(replica, nil)
					for id := range int32(tasks) {
						owner.Start(task("e", id, false))
					}
					c.respondFor(time.Minute, missing)
					assert.InDelta(t, 60, c.respondFor(time.Hour, missing), 1)
					assert.EqualError(t, owner.Unfinished("x::1")[0].Err, missing.Error())

					switch next {
					case "a probe succeeds":
						assert.Equal(t, tasks, c.respondFor(time.Minute, nil))
					case "the tables change":
						owner.Release(t.Context(), "", nil)
						assert.Equal(t, tasks, c.respondFor(time.Second, nil))
					case "a drain":
						owner.Drain("x::1", func() {})
					default:
						for id := range int32(tasks) {
							owner.Settled("x::1", "e", 1, id)
						}
					}
					synctest.Wait()
					assert.Empty(t, owner.Unfinished("x::1"))
				})
			})
		}
	}
}
