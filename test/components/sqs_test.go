package components

import (
	"context"
	"net/http"
	"net/http/httputil"
	"net/url"
	"testing"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/components-contrib/pubsub/aws/snssqs"
	"github.com/dapr/kit/logger"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/library"
)

func (a aws) slowHandler(t *testing.T) {
	target, err := url.Parse(string(a))
	require.NoError(t, err)
	extensions := make(chan int, 100)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(r *http.Response) error {
		if r.Request.Header.Get("X-Amz-Target") == "AmazonSQS.ChangeMessageVisibility" {
			extensions <- r.StatusCode
		}
		return nil
	}
	d := library.SNSSQS.Wrap(snssqs.NewSnsSqs)(logger.NewLogger("sqs"))
	s := a.settings(settings{"endpoint": serve(t, proxy), "consumerID": "slow", "messageWaitTimeSeconds": "1"})
	require.NoError(t, d.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: s}}))
	defer d.Close()
	ctx, cancel := context.WithCancel(t.Context())
	events, end, err := d.(broker.Receiver).Receive(ctx, contrib.SubscribeRequest{Topic: "slow"}, false)
	require.NoError(t, err)
	defer end()
	defer cancel()

	require.NoError(t, d.Publish(ctx, &contrib.PublishRequest{Topic: "slow", Data: []byte(text)}))
	for event, err := range events {
		require.NoError(t, err)
		require.Equal(t, text, string(event.Data))
		require.Equal(t, http.StatusOK, next(t, extensions), "the event stays hidden while the app has it")
		require.NoError(t, event.Acknowledge())
		break
	}
}
