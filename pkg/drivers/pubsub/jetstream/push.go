package jetstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// This file has the consumers with a durableName or a queueGroupName, to which the server pushes events. They
// have the configuration that Dapr gives them, so existing ones stay in use.

// drainTimeout is how long a subscription that ends tries to hand back its events.
const drainTimeout = 3 * time.Second

// Subscribe subscribes with a push consumer until the context ends.
func (d *driver) Subscribe(ctx context.Context, req contrib.SubscribeRequest, handler contrib.Handler) error {
	end, err := d.subscribeToPush(ctx, req.Topic, false, handler)
	if err == nil {
		context.AfterFunc(ctx, end)
	}
	return err
}

// subscribeToPush creates the consumer, unless it exists. The caller calls end after ctx has ended.
func (d *driver) subscribeToPush(ctx context.Context, topic string, ordered bool, handler contrib.Handler) (end func(), err error) {
	if !d.conn.IsConnected() { // requests would wait for their time-out
		return nil, errDisconnected
	}
	stream, err := d.streamName(ctx, topic)
	if err != nil {
		return nil, err
	}
	js, err := d.settings.pushAPI(d.conn)
	if err != nil {
		return nil, err
	}
	consumer, err := d.updatePushConsumer(ctx, stream, topic)
	if err == nil && consumer == nil {
		consumer, err = d.createPushConsumer(js, stream, topic)
	}
	if err != nil {
		return nil, err
	}
	p := &pushSession{
		driver: d, topic: topic, config: consumer.Config, handler: handler, parallel: !ordered && d.settings.mode() == contrib.Parallel,
		blockedLog: rate.Sometimes{Interval: time.Minute}, held: make(map[*nats.Msg]bool),
	}
	receive := func(m *nats.Msg) { p.receive(ctx, m) }
	subscription, err := js.QueueSubscribe(topic, consumer.Config.DeliverGroup, receive, nats.Bind(stream, consumer.Name), nats.ManualAck())
	if err != nil {
		return nil, fmt.Errorf("subscribe to the consumer %s: %w", consumer.Name, err)
	}
	go p.watch(ctx, stream, consumer.Name)
	// The app can have events for longer than ctx lasts.
	alive, stopProgress := context.WithCancel(context.WithoutCancel(ctx))
	var progressing sync.WaitGroup
	progressing.Go(func() { p.keepInProgress(alive) })
	drained := make(chan struct{})
	subscription.SetClosedHandler(func(string) { close(drained) })
	return func() {
		err := subscription.Drain() // handle hands back the events that have arrived
		if err == nil && d.conn.IsConnected() {
			select {
			case <-drained:
			case <-time.After(drainTimeout):
			}
		}
		p.wait()
		stopProgress()
		progressing.Wait()
		d.flush()
	}, nil
}

// createPushConsumer creates a consumer. Its result has the name, and those values of the configuration that a session reads.
func (d *driver) createPushConsumer(js nats.JetStreamContext, stream, topic string) (*jetstream.ConsumerInfo, error) {
	s := &d.settings
	created, err := js.AddConsumer(stream, s.pushConsumer(topic, d.conn.NewInbox()))
	if err != nil {
		return nil, fmt.Errorf("create the consumer: %w", err)
	}
	config := jetstream.ConsumerConfig{DeliverGroup: s.QueueGroupName, AckPolicy: ackPolicies[s.AckPolicy], MaxDeliver: s.MaxDeliver, AckWait: created.Config.AckWait}
	return &jetstream.ConsumerInfo{Name: created.Name, Config: config}, nil
}

// pushSession passes the events of a push consumer to a handler.
type pushSession struct {
	*driver
	topic      string
	config     jetstream.ConsumerConfig // of the consumer, which can differ from the settings
	handler    contrib.Handler
	parallel   bool
	blockedLog rate.Sometimes
	// handling has a reader for each received event that is not done.
	handling sync.RWMutex
	// previous is closed when the last received event is done. It is nil before the first, and only receive uses it.
	previous chan struct{}

	// mu is also held while a response is sent, so that the last one about an event counts.
	mu sync.Mutex
	// held has the received events that have no response yet.
	held map[*nats.Msg]bool
}

// watch subscribes again when the server has lost the consumer, which a push consumer does not tell its subscribers.
// After other errors the consumer may still exist, and one without a durableName would lose its position.
func (p *pushSession) watch(ctx context.Context, stream, name string) {
	for backoff.Sleep(ctx, watchInterval) {
		err := errDisconnected
		if p.conn.IsConnected() {
			_, err = p.js.PushConsumer(ctx, stream, name)
		}
		if errors.Is(err, jetstream.ErrConsumerNotFound) || errors.Is(err, jetstream.ErrStreamNotFound) {
			driverreport.Restart(ctx, fmt.Errorf("the server has lost the consumer %s: %w", name, err))
			return
		}
		if errors.Is(err, errDisconnected) && ctx.Err() == nil {
			p.log.Errorf("cannot receive events of the topic %s; trying again: %v", p.topic, err)
			driverreport.Report(ctx, name, err)
		} else {
			driverreport.Report(ctx, name, nil) // the account may lack the right to ask
		}
	}
}

// keepInProgress tells the server again and again not to send the held events to anybody else.
func (p *pushSession) keepInProgress(ctx context.Context) {
	for backoff.Sleep(ctx, cmp.Or(p.config.AckWait, standardAckWait)/5) {
		p.mu.Lock()
		for m := range p.held {
			_ = m.InProgress() // without a connection, the next one counts
		}
		p.mu.Unlock()
	}
}

// receive gets one event after the other from the client. It returns at once, so that the events behind a slow one are
// kept in progress too. The server's maxAckPending limits their number.
func (p *pushSession) receive(ctx context.Context, m *nats.Msg) {
	p.handling.RLock()
	if p.config.AckPolicy == jetstream.AckNonePolicy && !p.parallel { // the server neither limits nor repeats these events
		defer p.handling.RUnlock()
		p.handle(ctx, m)
		return
	}
	if p.config.AckPolicy != jetstream.AckNonePolicy {
		p.mu.Lock()
		p.held[m] = true
		p.mu.Unlock()
	}
	previous := p.previous
	done := make(chan struct{})
	p.previous = done
	go func() {
		defer p.handling.RUnlock()
		defer close(done)
		if previous != nil && !p.parallel {
			<-previous
		}
		p.handle(ctx, m)
	}()
}

func (p *pushSession) handle(ctx context.Context, m *nats.Msg) {
	err := ctx.Err()
	if err == nil {
		err = p.handler(ctx, newMessage(m.Subject, m.Data, m.Header))
	}
	failed := err != nil && ctx.Err() == nil
	if failed {
		if p.settings.mode() != contrib.Parallel {
			p.blockedLog.Do(func() {
				p.log.Warnf("the topic is blocked for a second by each failure: %s (topic %s)", namedConsumer, p.topic)
			})
		}
		backoff.Sleep(ctx, time.Second) // without an ackWait, the server sends the event again at once
	}
	if about, unknown := m.Metadata(); unknown == nil && err != nil {
		p.warnIfGivenUp(p.config.MaxDeliver, m.Subject, about.Sequence.Stream, about.NumDelivered)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.held, m)
	// If a response is lost, the event arrives again after ackWait.
	switch {
	case p.config.AckPolicy == jetstream.AckNonePolicy:
	case err == nil:
		_ = m.Ack()
	case failed:
		_ = m.NakWithDelay(p.settings.AckWait)
	default:
		_ = m.Nak()
	}
}

// wait returns when the events in the handler get a response.
func (p *pushSession) wait() {
	p.handling.Lock()
	defer p.handling.Unlock()
}

// pushAPI returns the client's older API, which accepts an existing consumer with another subject for its events.
func (s *settings) pushAPI(conn *nats.Conn) (nats.JetStreamContext, error) {
	switch {
	case s.APIPrefix != "":
		return conn.JetStream(nats.APIPrefix(s.APIPrefix))
	case s.Domain != "":
		return conn.JetStream(nats.Domain(s.Domain))
	}
	return conn.JetStream()
}

func (s *settings) pushConsumer(topic, inbox string) *nats.ConsumerConfig {
	config := &nats.ConsumerConfig{
		Durable: s.DurableName, DeliverGroup: s.QueueGroupName, DeliverSubject: inbox, FilterSubject: topic,
		DeliverPolicy: pushDeliverPolicies[s.DeliverPolicy], OptStartSeq: s.StartSequence, OptStartTime: s.start(),
		AckPolicy: nats.AckExplicitPolicy, AckWait: s.AckWait, BackOff: s.BackOff, MaxDeliver: s.MaxDeliver, MaxAckPending: s.MaxAckPending,
		Replicas: s.Replicas, MemoryStorage: s.MemoryStorage, FlowControl: s.FlowControl, Heartbeat: s.Heartbeat, RateLimit: s.RateLimit,
	}
	switch s.AckPolicy {
	case "all":
		config.AckPolicy = nats.AckAllPolicy
	case "none":
		config.AckPolicy = nats.AckNonePolicy
	}
	return config
}

// pushDeliverPolicies has no entry for all, which is 0.
var pushDeliverPolicies = map[string]nats.DeliverPolicy{
	"last": nats.DeliverLastPolicy, "new": nats.DeliverNewPolicy, "sequence": nats.DeliverByStartSequencePolicy, "time": nats.DeliverByStartTimePolicy,
}
