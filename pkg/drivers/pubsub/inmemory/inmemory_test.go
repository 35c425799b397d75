package inmemory_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/inmemory"
)

func TestSubscribeRepeatsAFailedEventAfterTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broker := inmemory.New(nil)
		began := time.Now()
		var got []string
		handler := func(_ context.Context, m *contrib.NewMessage) error {
			got = append(got, fmt.Sprintf("%s@%s", m.Data, time.Since(began)))
			if len(got) == 1 {
				return errors.New("not yet")
			}
			return nil
		}
		publish := func(data string) {
			require.NoError(t, broker.Publish(t.Context(), &contrib.PublishRequest{Topic: "orders", Data: []byte(data)}))
		}
		ctx, unsubscribe := context.WithCancel(t.Context())
		require.NoError(t, broker.Subscribe(ctx, contrib.SubscribeRequest{Topic: "orders"}, handler))
		publish("a")
		publish("b")
		time.Sleep(time.Minute)
		unsubscribe()
		synctest.Wait()
		publish("c")
		synctest.Wait()
		require.NoError(t, broker.Close())
		require.Equal(t, []string{"a@0s", "b@0s", "a@1s"}, got)
		require.ErrorContains(t, broker.Subscribe(t.Context(), contrib.SubscribeRequest{Topic: "orders"}, handler), "closed")
	})
}
