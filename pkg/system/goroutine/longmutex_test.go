package goroutine_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

func TestHoldersSleepOneAfterTheOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu goroutine.LongMutex
		var holders sync.WaitGroup
		began := time.Now()
		for range 3 {
			holders.Go(func() {
				mu.Lock()
				defer mu.Unlock()
				time.Sleep(time.Hour)
			})
		}
		holders.Wait()
		require.Equal(t, 3*time.Hour, time.Since(began))
	})
}
