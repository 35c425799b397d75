package library

import (
	"context"
	"strconv"
	"time"

	awssqs "github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go/middleware"
	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/bindings/aws/sqs"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

var sqsClientField = unexported.Declare[*awssqs.Client]("sqsClient", unexported.MadeBy(sqs.NewAWSSQS))

// quickHandler is how long a handler runs before the driver asks for the queue's visibility timeout. Most events thus
// cost no further request.
const quickHandler = time.Second

// NewSQS returns the driver of bindings.aws.sqs. It keeps an event hidden while its handler runs, and pauses after an
// error of the server.
func NewSQS(l logger.Logger) bindings.InputOutputBinding {
	return sqsQueue{watch(pausing{l}, sqs.NewAWSSQS), newHider(l)}
}

type sqsQueue struct {
	watched
	*hider
}

// sqsReceipt identifies one delivery of an event. The library's handlers get only an event's data, but each Read receives
// one event at a time. So the client notes the last receipt in the context of that Read.
type sqsReceipt struct{ queue, handle *string }

type sqsReceiptKey struct{}

// Init also makes the driver's client note receipts.
func (q sqsQueue) Init(ctx context.Context, m bindings.Metadata) error {
	if err := q.watched.Init(ctx, m); err != nil {
		return err
	}
	client := sqsClientField.Of(q.InputOutputBinding)
	*client = awssqs.New((*client).Options(), awssqs.WithAPIOptions(func(stack *middleware.Stack) error {
		return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("receipts", noteReceipt), middleware.Before)
	}))
	return nil
}

func noteReceipt(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
	out, metadata, err := next.HandleInitialize(ctx, in)
	if response, ok := out.Result.(*awssqs.ReceiveMessageOutput); ok && len(response.Messages) > 0 {
		last := ctx.Value(sqsReceiptKey{}).(*sqsReceipt)
		last.queue = in.Parameters.(*awssqs.ReceiveMessageInput).QueueUrl
		last.handle = response.Messages[0].ReceiptHandle
	}
	return out, metadata, err
}

// Read implements bindings.InputBinding.
func (q sqsQueue) Read(ctx context.Context, handler bindings.Handler) error {
	last := new(sqsReceipt)
	return q.watched.Read(context.WithValue(ctx, sqsReceiptKey{}, last), func(ctx context.Context, event *bindings.ReadResponse) ([]byte, error) {
		stop := besideHandler(ctx, func(ctx context.Context) { q.hide(ctx, *last) })
		defer stop()
		return handler(ctx, event)
	})
}

// hide keeps an event hidden until ctx ends. It uses the queue's own timeout, because that is also the pause after a failure.
func (q sqsQueue) hide(ctx context.Context, r sqsReceipt) {
	if !backoff.Sleep(ctx, quickHandler) {
		return
	}
	client := *sqsClientField.Of(q.InputOutputBinding)
	const name = types.QueueAttributeNameVisibilityTimeout
	queue, err := client.GetQueueAttributes(ctx, &awssqs.GetQueueAttributesInput{QueueUrl: r.queue, AttributeNames: []types.QueueAttributeName{name}})
	if err != nil {
		q.warn(ctx, err)
		return
	}
	seconds, err := strconv.ParseInt(queue.Attributes[string(name)], 10, 32)
	if err != nil {
		q.warn(ctx, err)
		return
	}
	request := &awssqs.ChangeMessageVisibilityInput{QueueUrl: r.queue, ReceiptHandle: r.handle, VisibilityTimeout: int32(seconds)}
	q.keepHidden(ctx, time.Duration(seconds)*time.Second, func() error {
		_, err := client.ChangeMessageVisibility(ctx, request)
		return err
	})
}
