package library

import (
	"bytes"
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/smithy-go/middleware"
	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// SQS delivers an event again after its visibility timeout, and the library's driver never extends that. Its handlers get
// only an event's data. So the client puts a receipt in front of the data, with which the handler keeps the event hidden.

var sqsClientField = unexported.Declare[*sqs.Client]("sqsClient", snsType)

const (
	// maxHidden is how many events of a subscription are kept hidden: as many as the app can have at once. The driver
	// receives without a limit, and a replica whose app is down must not keep the whole queue from the others.
	maxHidden = 100
	// receiptMark stands before and after a receipt. No message of SNS can contain it.
	receiptMark = "\x00"
)

// receipt identifies one delivery of an event.
type receipt struct {
	Queue, Handle string
	// Timeout is the visibility timeout in seconds.
	Timeout int32
}

// addReceipts makes the driver's client add receipts, unless the user has chosen the visibility timeout.
func addReceipts(_ context.Context, driver contrib.PubSub, settings map[string]string) {
	if !isOfLibrary(driver) || broker.Setting(settings, "messageVisibilityTimeout") != "" {
		return
	}
	client := sqsClientField.Of(driver)
	*client = sqs.New((*client).Options(), sqs.WithAPIOptions(func(stack *middleware.Stack) error {
		return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("receipts", receiveWithReceipts), middleware.Before)
	}))
}

func receiveWithReceipts(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
	out, metadata, err := next.HandleInitialize(ctx, in)
	request, isReceive := in.Parameters.(*sqs.ReceiveMessageInput)
	response, hasMessages := out.Result.(*sqs.ReceiveMessageOutput)
	if err != nil || !isReceive || !hasMessages {
		return out, metadata, err
	}
	for i, m := range response.Messages {
		r := receipt{Queue: aws.ToString(request.QueueUrl), Handle: aws.ToString(m.ReceiptHandle), Timeout: request.VisibilityTimeout}
		response.Messages[i].Body = new(r.addTo(aws.ToString(m.Body)))
	}
	return out, metadata, nil
}

// addTo returns a notification of SNS whose message begins with the receipt. It leaves other text to the driver, which reports it.
func (r receipt) addTo(body string) string {
	var notification struct{ Message, TopicArn string }
	if json.Unmarshal([]byte(body), &notification) != nil {
		return body
	}
	encoded, _ := json.Marshal(r) // strings and numbers cannot fail
	notification.Message = receiptMark + string(encoded) + receiptMark + notification.Message
	changed, _ := json.Marshal(notification)
	return string(changed)
}

// cutReceipt separates a receipt from the event's own data.
func cutReceipt(data []byte) (r receipt, event []byte, found bool) {
	marked, found := bytes.CutPrefix(data, []byte(receiptMark))
	encoded, event, _ := bytes.Cut(marked, []byte(receiptMark))
	if !found || json.Unmarshal(encoded, &r) != nil {
		return r, data, false
	}
	return r, event, true
}

// subscribeSQS makes the driver forget which queues and subscriptions it has created, because they may be gone. An event
// with a receipt stays hidden while the handler has it.
func subscribeSQS(ctx context.Context, driver contrib.PubSub, req contrib.SubscribeRequest, handler contrib.Handler) error {
	sqsQueuesField.Clear(driver)
	clear(*snsSubscriptionsField.Of(driver))
	client := *sqsClientField.Of(driver)
	slots := make(chan struct{}, maxHidden)
	return driver.Subscribe(ctx, req, func(ctx context.Context, m *contrib.NewMessage) error {
		r, event, found := cutReceipt(m.Data)
		if !found {
			return handler(ctx, m)
		}
		m.Data = event
		handling, end := context.WithCancel(ctx)
		var hiding sync.WaitGroup
		hiding.Go(func() { r.keepHidden(handling, client, slots) })
		defer hiding.Wait()
		defer end()
		return handler(ctx, m)
	})
}

// keepHidden waits for a slot, and then extends the visibility timeout until ctx ends.
func (r receipt) keepHidden(ctx context.Context, client *sqs.Client, slots chan struct{}) {
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return
	}
	request := &sqs.ChangeMessageVisibilityInput{QueueUrl: &r.Queue, ReceiptHandle: &r.Handle, VisibilityTimeout: r.Timeout}
	for backoff.Sleep(ctx, time.Duration(r.Timeout)*time.Second/3) {
		_, _ = client.ChangeMessageVisibility(ctx, request) // after two failures, the event arrives again
	}
}
