package pluggable_test

import (
	"context"
	"errors"
	"testing"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	componentsv1 "github.com/dapr/dapr/pkg/proto/components/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/drivers/pluggable"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// listening is a stream of a component that passes on the acknowledgements which it gets.
type listening struct {
	grpc.ServerStream
	responses chan<- *componentsv1.PullMessagesRequest
}

func (l listening) RecvMsg(m any) error {
	err := l.ServerStream.RecvMsg(m)
	if response, ok := m.(*componentsv1.PullMessagesRequest); ok && err == nil && response.GetAckMessageId() != "" {
		l.responses <- response
	}
	return err
}

func TestTheEndOfASubscriptionRejectsNoEvent(t *testing.T) {
	responses := make(chan *componentsv1.PullMessagesRequest, 10)
	p := startWith(t, false, grpc.ChainStreamInterceptor(func(server any, stream grpc.ServerStream, _ *grpc.StreamServerInfo, handler grpc.StreamHandler) error {
		return handler(server, listening{stream, responses})
	}))
	d := pluggable.NewPubSub(p.spec("pubsub"), telemetry.Discard())
	require.NoError(t, d.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Name: "mine"}}))
	ctx, end := context.WithCancel(t.Context())
	defer end()
	results := make(chan error, 1)
	results <- errors.New("the app has failed")
	require.NoError(t, d.Subscribe(ctx, contrib.SubscribeRequest{Topic: "a"}, func(context.Context, *contrib.NewMessage) error {
		if len(results) > 0 {
			return <-results
		}
		end()
		return ctx.Err()
	}))
	require.NoError(t, d.Publish(t.Context(), &contrib.PublishRequest{Topic: "a", Data: []byte("x")}))
	require.Equal(t, "the app has failed", next(t, responses).GetAckError().GetMessage())
	<-ctx.Done()
	require.NoError(t, d.Close()) // it waits until the component has read the stream to its end
	require.Empty(t, responses)
}
