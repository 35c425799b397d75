package activity

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/require"
)

func TestCopiesOfResultsHaveALimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := &executor{runs: make(map[key]*run)}
		success := &protos.HistoryEvent{EventType: &protos.HistoryEvent_TaskCompleted{TaskCompleted: new(protos.TaskCompletedEvent)}}
		finishThree := func() {
			for id := range int32(3) {
				k, finished := key{taskID: id}, &run{users: 1, result: success}
				e.mu.Lock()
				e.runs[k] = finished
				e.mu.Unlock()
				e.keepCopy(k, finished, maxCopies/3)
			}
		}
		kept := func() int {
			e.mu.Lock()
			defer e.mu.Unlock()
			return len(e.runs)
		}
		for range 2 { // The expired copies make room again.
			finishThree()
			require.Equal(t, 2, kept())
			time.Sleep(linger)
			synctest.Wait()
			require.Zero(t, kept())
		}
	})
}
