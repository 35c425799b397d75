package engine

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAGoroutineMayStartDuringWait(t *testing.T) {
	for range 10_000 {
		var g goroutineGroup
		var finished atomic.Bool
		ending := make(chan struct{})
		g.Go(func() {
			finished.Store(true)
			close(ending)
		})
		go func() {
			<-ending
			g.Go(func() {})
		}()
		g.Wait()
		require.True(t, finished.Load())
	}
}
