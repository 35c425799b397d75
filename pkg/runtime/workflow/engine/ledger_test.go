package engine

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/steps"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/steps/stepstest"
)

// The engine acts on its ledger, and explain and rerun on steps.Open.
func TestTheLedgerAndPackageStepsFindTheSameOpenSteps(t *testing.T) {
	kinds := [][2]string{
		{`taskScheduled{}`, `taskCompleted{taskScheduledId:%d}`},
		{`childWorkflowInstanceCreated{}`, `childWorkflowInstanceFailed{taskScheduledId:%d}`},
		{`timerCreated{}`, `timerFired{timerId:%d}`},
		{`timerCreated{externalEvent{name:"go"}}`, `timerFired{timerId:%d}`},
		{`timerCreated{externalEvent{name:"Stop"}}`, `timerFired{timerId:%d}`},
	}
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		var lines []string
		possible := []string{`eventRaised{name:"Go"}`, `eventRaised{name:"stop"}`}
		for id := range 20 {
			kind := kinds[random.IntN(len(kinds))]
			possible = append(possible, fmt.Sprintf(kind[1], id))
			lines = append(lines, fmt.Sprintf("eventId:%d %s", id, kind[0]), possible[random.IntN(len(possible))])
		}
		history, open := stepstest.History(t, lines...), []*event{}
		for _, i := range newLedger(history).open() {
			open = append(open, history[i])
		}
		require.Equal(t, steps.Open(history), open, "seed %d", seed)
	}
}
