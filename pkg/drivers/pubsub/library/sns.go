package library

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sns"
	"github.com/aws/aws-sdk-go-v2/service/sns/types"
	"github.com/aws/smithy-go/middleware"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/components-contrib/pubsub/aws/snssqs"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

var (
	snsType               = unexported.MadeBy(snssqs.NewSnsSqs)
	snsClientField        = unexported.Declare[*sns.Client]("snsClient", snsType)
	snsFIFOField          = unexported.Declare[bool]("metadata.Fifo", snsType)
	snsSubscriptionsField = unexported.Declare[map[string]string]("subscriptions", snsType)
	sqsQueuesField        = unexported.DeclareMap("queues", snsType)
)

const (
	// snsEntries and snsBytes are the limits of PublishBatch.
	snsEntries = 10
	snsBytes   = 256 << 10
	// snsParallel is how many requests go to a standard topic at once. The client keeps that many idle connections.
	snsParallel = 10
)

// snsBatcher uses PublishBatch. All entries for a FIFO topic have the same group, so its requests do not overlap.
type snsBatcher struct {
	driver   contrib.PubSub
	client   *sns.Client
	parallel int
}

func newSNSBatcher(driver contrib.PubSub) batcher {
	client := snsClientField.Of(driver)
	*client = sns.New((*client).Options(), sns.WithAPIOptions(func(stack *middleware.Stack) error {
		return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("dryRun", snsDryRun), middleware.Before)
	}))
	b := &snsBatcher{driver: driver, client: *client, parallel: snsParallel}
	if *snsFIFOField.Of(driver) {
		b.parallel = 1
	}
	return b
}

// dryRunKey marks a context in which the driver's Publish sends nothing. The value is a *sns.PublishInput, which gets
// what it would have sent.
type dryRunKey struct{}

func snsDryRun(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
	wanted, isDryRun := ctx.Value(dryRunKey{}).(*sns.PublishInput)
	input, isPublish := in.Parameters.(*sns.PublishInput)
	if !isDryRun || !isPublish {
		return next.HandleInitialize(ctx, in)
	}
	*wanted = *input
	return middleware.InitializeOutput{Result: new(sns.PublishOutput)}, middleware.Metadata{}, nil
}

func (b *snsBatcher) batchLen(entries []contrib.BulkMessageEntry) (n int) {
	for range b.parallel {
		n += snsRequestLen(entries[n:])
	}
	return n
}

// snsRequestLen returns how many of the first entries share a request. One that SNS could refuse together with its
// request is alone.
func snsRequestLen(entries []contrib.BulkMessageEntry) int {
	entries = entries[:min(len(entries), snsEntries)]
	size := 0
	for i, e := range entries {
		size += len(e.Event)
		if size > snsBytes || len(e.Event) == 0 || !utf8.Valid(e.Event) {
			return max(i, 1)
		}
	}
	return len(entries)
}

func (b *snsBatcher) publish(ctx context.Context, req *contrib.BulkPublishRequest, errs []error) {
	// The driver finds or creates the topic, and chooses the group.
	var target sns.PublishInput
	if err := b.driver.Publish(context.WithValue(ctx, dryRunKey{}, &target), single(req, req.Entries[0])); err != nil {
		failAll(errs, err)
		return
	}
	if aws.ToString(target.TopicArn) == "" {
		failAll(errs, fmt.Errorf("cannot find or create the topic %s in SNS; the log has the cause", req.Topic))
		return
	}
	var requests errgroup.Group
	requests.SetLimit(b.parallel)
	for start := 0; start < len(errs); {
		end := start + snsRequestLen(req.Entries[start:])
		entries, results := req.Entries[start:end], errs[start:end]
		requests.Go(func() error {
			b.send(ctx, &target, entries, results)
			return nil
		})
		start = end
	}
	_ = requests.Wait()
}

// send makes one request.
func (b *snsBatcher) send(ctx context.Context, target *sns.PublishInput, entries []contrib.BulkMessageEntry, errs []error) {
	input := &sns.PublishBatchInput{TopicArn: target.TopicArn}
	for i, e := range entries {
		input.PublishBatchRequestEntries = append(input.PublishBatchRequestEntries, types.PublishBatchRequestEntry{
			Id: aws.String(strconv.Itoa(i)), Message: aws.String(string(e.Event)), MessageGroupId: target.MessageGroupId,
		})
	}
	out, err := b.client.PublishBatch(ctx, input)
	if err != nil {
		failAll(errs, err)
		return
	}
	results := make(map[string]error, len(entries))
	for _, e := range out.Successful {
		results[aws.ToString(e.Id)] = nil
	}
	for _, e := range out.Failed {
		results[aws.ToString(e.Id)] = fmt.Errorf("SNS has refused the event: %s: %s", aws.ToString(e.Code), aws.ToString(e.Message))
	}
	for i := range errs {
		result, found := results[strconv.Itoa(i)]
		if !found {
			result = errors.New("the response of SNS has no result for the event")
		}
		errs[i] = contrib.NewRetriableError(result)
	}
}
