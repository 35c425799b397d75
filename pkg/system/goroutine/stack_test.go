package goroutine

import (
	"runtime"
	"runtime/debug"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// A compiler that drops the unused frame would make GrowStack do nothing.
func TestGrowStackEnlargesTheStack(t *testing.T) {
	const goroutines = 200
	var before, after runtime.MemStats
	var grown, ended sync.WaitGroup
	end := make(chan struct{})
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection would shrink the stacks
	runtime.ReadMemStats(&before)
	grown.Add(goroutines)
	for range goroutines {
		ended.Go(func() {
			GrowStack()
			grown.Done()
			<-end
		})
	}
	grown.Wait()
	runtime.ReadMemStats(&after)
	close(end)
	ended.Wait()
	require.GreaterOrEqual(t, after.StackInuse, before.StackInuse+goroutines*frameSize)
}
