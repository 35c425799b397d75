package workers_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
)

func TestAnActivityHangsIfItTakesMuchLongerThanItsPredecessors(t *testing.T) {
	seconds := slices.Repeat([]time.Duration{time.Second}, 20)
	for name, tc := range map[string]struct {
		earlier []time.Duration
		failure *protos.TaskFailureDetails
		after   time.Duration
		why     string
	}{
		"quick ones":        {earlier: seconds, after: 5 * time.Minute, why: "5m0s in the instance i, but its recent runs took at most 1s: restart its worker"},
		"one slow one":      {earlier: []time.Duration{time.Second, 4 * time.Minute, time.Second}, after: 40 * time.Minute, why: "at most 4m0s"},
		"an old slow one":   {earlier: append([]time.Duration{time.Hour}, seconds...), after: 5 * time.Minute, why: "at most 1s"},
		"none":              {after: 5 * time.Minute, why: "has not seen it succeed"},
		"only quick errors": {earlier: seconds, failure: new(protos.TaskFailureDetails), after: 5 * time.Minute, why: "has not seen it succeed"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := workers.New(workers.Options{})
				connect(t, p, "grpc-node", "")
				for _, took := range tc.earlier {
					activity(t.Context(), p, "pay", 0)
					time.Sleep(took)
					require.NoError(t, p.CompleteActivity(&protos.ActivityResponse{InstanceId: "i", FailureDetails: tc.failure}))
				}
				for id := range int32(12) {
					activity(t.Context(), p, "pay", id)
				}
				time.Sleep(tc.after - time.Second)
				require.Empty(t, p.Hangs())
				time.Sleep(time.Second)
				hangs := p.Hangs()
				require.Len(t, hangs, 1)
				assert.Equal(t, "pay", hangs[0].Name)
				assert.Equal(t, 10, hangs[0].Count, "two wait in the worker's queue")
				assert.Contains(t, hangs[0].Why, tc.why)

				for id := range int32(10) {
					require.NoError(t, p.CompleteActivity(result(id, "")))
				}
				assert.Empty(t, p.Hangs())
			})
		})
	}
}
