package inmemory

import (
	"sync"
	"testing"
	"time"

	"github.com/dapr/components-contrib/state"
	"github.com/dapr/kit/logger"
	"github.com/stretchr/testify/require"
)

// The library removes expired keys every second. Some of many stores are closed at that
// moment.
func TestCloseWhileKeysExpire(t *testing.T) {
	var open sync.WaitGroup
	for range 2000 {
		s := New(logger.NewLogger("test"))
		require.NoError(t, s.Init(t.Context(), state.Metadata{}))
		open.Add(1)
		time.AfterFunc(time.Second, func() {
			defer open.Done()
			_ = s.Close()
		})
	}
	closed := make(chan struct{})
	go func() {
		open.Wait()
		close(closed)
	}()
	select {
	case <-closed:
	case <-time.After(time.Minute):
		t.Fatal("a store does not close")
	}
}
