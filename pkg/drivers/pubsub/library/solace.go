package library

import (
	"context"
	"fmt"
	"sync"

	"github.com/Azure/go-amqp"
	contrib "github.com/dapr/components-contrib/pubsub"
	solace "github.com/dapr/components-contrib/pubsub/solace/amqp"

	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
)

// subscribeSolace receives as the driver does, but subscribes again when its link or connection has ended. The driver
// then repeats its read for ever, without a pause or a line in the log.
func subscribeSolace(ctx context.Context, driver contrib.PubSub, req contrib.SubscribeRequest, handler contrib.Handler) error {
	return receiveAMQP(ctx, sessionOf(driver), solace.AddPrefixToAddress(req.Topic), handler)
}

// receiveAMQP passes the messages of an address to the handler, one at a time, until ctx or the link ends.
func receiveAMQP(ctx context.Context, session *amqp.Session, address string, handler contrib.Handler) error {
	link, err := session.NewReceiver(ctx, address, nil)
	if err != nil {
		return err
	}
	next := func() error {
		m, err := link.Receive(ctx, nil)
		if err != nil {
			return err
		}
		data := m.GetData()
		if len(data) == 0 {
			data = fmt.Append(nil, m.Value)
		}
		if err := handler(ctx, &contrib.NewMessage{Data: data}); err != nil {
			return err
		}
		return link.AcceptMessage(ctx, m)
	}
	go func() {
		var err error
		for err == nil {
			err = next()
		}
		driverreport.Restart(ctx, err)
	}()
	return nil
}

// solaceBatcher sends all entries in one pipeline.
type solaceBatcher struct{ session *amqp.Session }

func newSolaceBatcher(driver contrib.PubSub) batcher {
	return solaceBatcher{sessionOf(driver)}
}

func (solaceBatcher) batchLen(entries []contrib.BulkMessageEntry) int { return len(entries) }

func (b solaceBatcher) publish(ctx context.Context, req *contrib.BulkPublishRequest, errs []error) {
	var messages []*amqp.Message
	for _, e := range req.Entries {
		messages = append(messages, amqp.NewMessage(e.Event))
	}
	sendAMQP(ctx, b.session, solace.AddPrefixToAddress(req.Topic), messages, errs)
}

// sendAMQP writes all messages to one link, in their order, without waiting for each confirmation. It sets their errors.
func sendAMQP(ctx context.Context, session *amqp.Session, address string, messages []*amqp.Message, errs []error) {
	sender, err := session.NewSender(ctx, address, nil)
	if err != nil {
		failAll(errs, err)
		return
	}
	var sends sync.WaitGroup
	for i, m := range messages {
		if err := ctx.Err(); err != nil {
			failAll(errs[i:], err)
			break
		}
		started := make(chan struct{})
		start := sync.OnceFunc(func() { close(started) })
		sends.Go(func() {
			defer start()
			errs[i] = contrib.NewRetriableError(sender.Send(watchedContext{ctx, start}, m, nil))
		})
		<-started
	}
	sends.Wait()
	_ = sender.Close(ctx) // each entry has its result
}

// watchedContext reports when somebody waits on it. The client can only send a message and wait for its confirmation
// in one call. That call first waits on its context while it holds the lock of the link, so no later call can overtake it.
type watchedContext struct {
	context.Context //nolint:containedctx // it is a context
	waiting         func()
}

// Done implements context.Context.
func (c watchedContext) Done() <-chan struct{} {
	c.waiting()
	return c.Context.Done()
}
