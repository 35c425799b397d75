package scheduler_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"google.golang.org/grpc/codes"
	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

func TestPermitsLastAsLongAsTheirCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newStore(), scheduler.Options{Clock: clock.RealClock{}})
		granted, ended := make(chan string, 9), make(chan error, 9)
		hold := func(name, appID string, limit int32) (release func()) {
			ctx, cancel := context.WithCancel(t.Context())
			go func() {
				ended <- w.Hold(ctx, schedulerapi.Permit{Namespace: "default", AppID: appID, Key: "activity", Limit: limit}, func() error {
					granted <- name
					return nil
				})
			}()
			synctest.Wait()
			return cancel
		}
		hold("new", "shop", 1)
		release := hold("from the last leader", "shop", 0)
		hold("other app", "bank", 1)
		time.Sleep(time.Minute)
		assert.Equal(t, []string{"from the last leader", "other app"}, []string{<-granted, <-granted})
		assert.Empty(t, granted)
		release()
		assert.Equal(t, "new", <-granted)

		hold("too late", "shop", 1)
		assert.NoError(t, w.stop())
		for range 4 {
			assertStatus(t, <-ended, codes.Unavailable, "")
		}
		assert.Empty(t, granted)
	})
}

// A sidecar takes any wait for the permit of a rate for idle, so a test would go on before its first activity.
func TestAPermitThatWaitsForANewSchedulerIsWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newStore(), scheduler.Options{Clock: clock.RealClock{}})
		work := func() []testapi.Work {
			var status testapi.Status
			w.Probe(t.Context(), testapi.Probe{}, &status)
			return status.Work
		}
		assert.Empty(t, work())
		granted := make(chan struct{})
		go func() {
			_ = w.Hold(t.Context(), schedulerapi.Permit{Namespace: "default", AppID: "shop", Key: "activity", Limit: 1}, func() error {
				close(granted)
				return nil
			})
		}()
		synctest.Wait()
		assert.NotEmpty(t, work())
		<-granted
		assert.NotEmpty(t, work(), "the grant is on its way")
		time.Sleep(testapi.RateHandOver)
		assert.Empty(t, work())
	})
}

func TestLongKeysOfRatesStayDistinct(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := start(t, newStore(), scheduler.Options{Clock: clock.RealClock{}})
		long := strings.Repeat("k", 1<<20)
		hold := func(p schedulerapi.Permit) (granted bool, err error) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			p.Namespace, p.AppID = "default", "shop"
			err = w.Hold(ctx, p, func() error {
				granted = true
				cancel()
				return nil
			})
			return granted, err
		}
		_, err := hold(schedulerapi.Permit{Key: long + "a", Lasts: time.Hour})
		assert.NoError(t, err)

		_, err = hold(schedulerapi.Permit{Key: long + "a", Limit: 1, Try: true})
		_, taken := schedulerapi.TakenFor(err)
		assert.True(t, taken)
		granted, _ := hold(schedulerapi.Permit{Key: long + "b", Limit: 1, Try: true})
		assert.True(t, granted)
	})
}
