package host_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// resident has the actors "1" and "2", and holds their calls until a channel is closed.
type resident struct {
	host.Handler
	running  atomic.Int32
	finish   chan struct{}
	released []string
}

var _ host.Resident = (*resident)(nil)

func (r *resident) Turn(ctx context.Context, _ *host.Call) (*app.Response, error) {
	r.running.Add(1)
	<-r.finish
	return response("done"), ctx.Err()
}

func (r *resident) Release(_ context.Context, _ string, gone func(string) bool) {
	for _, id := range []string{"1", "2"} {
		if gone(id) {
			r.released = append(r.released, id)
		}
	}
}

func (r *resident) Count(string) int { return 2 }

func TestAConcurrentTypeHasNoMailboxAndHearsOfMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, r := newCluster(t).add(host.Settings{}, host.Options{}), &resident{finish: make(chan struct{})}
		s.Register("cart", host.Settings{Concurrent: true}, r)
		results := make(chan error)
		for range 3 {
			go func() { results <- s.call(t.Context(), "1", "m") }()
		}
		synctest.Wait()
		assert.Equal(t, int32(3), r.running.Load())
		assert.Equal(t, []host.Count{{Type: "cart", Active: 2}}, s.Counts())

		s.Moved(t.Context(), func(_, id string) bool { return id == "1" })
		s.Lost(errors.New("no heartbeat"))
		s.Unregister(t.Context(), "cart")
		assert.Equal(t, []string{"1", "1", "2", "1", "2"}, r.released)
		close(r.finish)
		for range 3 {
			require.NoError(t, <-results, "no call is cut off")
		}
	})
}
