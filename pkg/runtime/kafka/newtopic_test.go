package kafka

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/IBM/sarama"
	"github.com/eapache/go-resiliency/breaker"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/lockedbuffer"
)

func TestAPublishOutlastsTheBreakerOfANewTopic(t *testing.T) {
	publish := func(creation time.Duration, failure error) (err error) {
		synctest.Test(t, func(t *testing.T) {
			created, b := time.Now().Add(creation), breaker.New(3, 1, 10*time.Second) // that of the client
			err = whileTopicIsNew(t.Context(), topicPatience, func() error {
				return b.Run(func() error {
					if time.Now().Before(created) {
						return failure
					}
					return nil
				})
			})
			time.Sleep(time.Minute) // the breaker's goroutine ends
		})
		return err
	}
	require.NoError(t, publish(5*time.Second, sarama.ErrUnknownTopicOrPartition))
	require.NoError(t, publish(5*time.Second, sarama.ErrLeaderNotAvailable))
	require.ErrorIs(t, publish(time.Hour, sarama.ErrUnknownTopicOrPartition), sarama.ErrUnknownTopicOrPartition)
	require.ErrorIs(t, publish(time.Millisecond, sarama.ErrTopicAuthorizationFailed), sarama.ErrTopicAuthorizationFailed)
}

// refusingGroup answers every attempt to join with an error.
type refusingGroup struct {
	sarama.ConsumerGroup
	err error
}

func (g refusingGroup) Consume(context.Context, []string, sarama.ConsumerGroupHandler) error {
	return g.err
}

func TestASubscriptionReportsAMissingTopicOnlyIfItStaysMissing(t *testing.T) {
	for refusal, atOnce := range map[sarama.KError]bool{
		sarama.ErrUnknownTopicOrPartition: false, sarama.ErrConsumerCoordinatorNotAvailable: false, sarama.ErrTopicAuthorizationFailed: true,
	} {
		synctest.Test(t, func(t *testing.T) {
			var log lockedbuffer.Buffer
			r := newReceiver(telemetry.ForDriver(telemetry.NewLogger(&log, telemetry.LogOptions{})))
			r.group, r.pause = refusingGroup{err: refusal}, time.Second
			r.subscribe(t.Context(), &subscription{}, "orders")
			go r.run(t.Context())
			time.Sleep(joinPatience - time.Second)
			assert.Equal(t, atOnce, log.String() != "", log.String())
			time.Sleep(2 * time.Second)
			assert.Contains(t, log.String(), refusal.Error())
		})
	}
}
