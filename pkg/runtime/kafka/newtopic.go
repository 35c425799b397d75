package kafka

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/IBM/sarama"
	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/pubsub"
	"github.com/eapache/go-resiliency/breaker"

	"github.com/hyperdapr/dapr/pkg/backoff"
)

const (
	// topicPatience is how long a message waits for the server to create its topic. The client waits less than a second.
	topicPatience = 15 * time.Second
	// joinPatience is how long the server may take to create the topics of a receiver before that counts as an error.
	joinPatience = 30 * time.Second
)

// beingCreated reports whether a server that is still creating a topic answers with err. Besides the app's topics, the
// first consumer group of a server makes it create the one for offsets.
func beingCreated(err error) bool {
	code, _ := errors.AsType[sarama.KError](err)
	return slices.Contains([]sarama.KError{
		sarama.ErrUnknownTopicOrPartition, sarama.ErrLeaderNotAvailable, sarama.ErrNotLeaderForPartition,
		sarama.ErrConsumerCoordinatorNotAvailable, sarama.ErrNotCoordinatorForConsumer, sarama.ErrOffsetsLoadInProgress,
	}, code)
}

// whileTopicIsNew repeats call while the server creates a topic, for at most patience. It gives up a second before the
// deadline of ctx, so that the caller learns the cause if the topic never appears.
func whileTopicIsNew(ctx context.Context, patience time.Duration, call func() error) error {
	end := time.Now().Add(patience)
	if deadline, ok := ctx.Deadline(); ok && deadline.Add(-time.Second).Before(end) {
		end = deadline.Add(-time.Second)
	}
	pauses := backoff.Doubling{First: 50 * time.Millisecond, Longest: 250 * time.Millisecond}
	var cause error
	for {
		switch err := call(); {
		case beingCreated(err):
			cause = err
		case cause == nil || !errors.Is(err, breaker.ErrBreakerOpen): // three failures open the client's breaker for 10 s
			return err
		}
		if time.Now().After(end) || pauses.Wait(ctx) != nil {
			return cause
		}
	}
}

// Publish implements pubsub.PubSub.
func (d *pubSub) Publish(ctx context.Context, req *pubsub.PublishRequest) error {
	return whileTopicIsNew(ctx, topicPatience, func() error { return d.PubSub.Publish(ctx, req) })
}

// Invoke implements bindings.OutputBinding.
func (d *binding) Invoke(ctx context.Context, req *bindings.InvokeRequest) (res *bindings.InvokeResponse, err error) {
	err = whileTopicIsNew(ctx, topicPatience, func() (err error) {
		res, err = d.InputOutputBinding.Invoke(ctx, req)
		return err
	})
	return res, err
}
