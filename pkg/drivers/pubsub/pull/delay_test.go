package pull_test

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pull"
)

func TestValuesComeWhenTheyAreDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type value struct {
			number int
			due    time.Time
		}
		const values = 1000
		q, random := pull.NewDelayQueue[value](), rand.New(rand.NewPCG(1, 2))
		go func() {
			for n := range values {
				pause := time.Duration(random.IntN(20)) * time.Second
				q.Add(value{n, time.Now().Add(pause)}, pause)
				time.Sleep(time.Duration(random.IntN(2)) * time.Second)
			}
		}()
		var last value
		for range values {
			v, ok := q.Next(t.Context())
			require.True(t, ok)
			require.Equal(t, v.due, time.Now())
			require.True(t, v.due.After(last.due) || v.number > last.number, "values that are due together keep their order")
			last = v
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		_, ok := q.Next(ctx)
		require.False(t, ok)
		require.Zero(t, q.Len())
	})
}
