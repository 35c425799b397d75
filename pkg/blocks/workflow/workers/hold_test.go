package workers_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
)

func TestHeldWorkersOnlyFinishTheirItems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		changes := make(chan bool, 10)
		p := workers.New(workers.Options{Connected: func(_ context.Context, connected bool) { changes <- connected }})
		first := connect(t, p, "", "")
		running := activity(t.Context(), p, "a", 0)

		p.Hold(t.Context(), true)
		second := connect(t, p, "", "")
		assert.Equal(t, []int{0, 2}, []int{p.Count(), p.Connections()})
		require.ErrorIs(t, (<-activity(t.Context(), p, "a", 1)).err, workers.ErrNoWorker)
		require.ErrorIs(t, (<-turn(t.Context(), p, "i", nil)).err, workers.ErrNoWorker)
		require.NoError(t, p.CompleteActivity(result(0, "done")))
		assert.Equal(t, outcome{text: "done"}, <-running)
		first.disconnect()

		p.Hold(t.Context(), false)
		activity(t.Context(), p, "a", 1)
		assert.Equal(t, []int{1, 1}, []int{p.Count(), second.has()})
		assert.Equal(t, []bool{true, false, true}, []bool{<-changes, <-changes, <-changes})
	})
}
