package mqtt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	client "github.com/eclipse/paho.mqtt.golang"
	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
)

// maxWaiting is how many unacknowledged events a connection keeps. Servers send far fewer before they wait, except
// with a qos of 0.
const maxWaiting = 2000

// maxUnconfirmed is how many events a connection publishes before it waits for the server. With a qos of 2, servers
// drop the events beyond their own limit, so such a connection uses the lower constant window.
const maxUnconfirmed = 1000

// link is a client ID, and its current connection.
type link struct {
	options client.ClientOptions
	shared  bool
	// unconfirmed is the limit of published events that the server has not confirmed.
	unconfirmed int
	lock        chan struct{} // has a value while somebody uses conn
	conn        *connection
}

func (d *driver) newLink(id string, clean bool) *link {
	l := &link{options: d.options, shared: d.ClientID != "", unconfirmed: maxUnconfirmed, lock: make(chan struct{}, 1)}
	if d.QoS == exactlyOnce {
		l.unconfirmed = window
	}
	l.options.SetClientID(id).SetCleanSession(clean)
	return l
}

// connection is never opened again after it has ended.
type connection struct {
	client.Client
	// shared says that the connection is for all subscriptions. Otherwise the server decides what belongs to its one.
	shared  bool
	ended   context.Context //nolint:containedctx // it ends with the connection
	end     context.CancelCauseFunc
	slots   chan struct{} // has a value for each event in inbox
	sending chan struct{} // has a value for each published event that the server has not confirmed

	mu sync.Mutex
	// inbox has the events that are not acknowledged, in order. The server sends those of a stored session at
	// once, so they can come before their subscription.
	inbox   []*inboxMessage
	changed chan struct{} // is closed and replaced when the inbox has new events
}

type inboxMessage struct {
	client.Message
	// owner is the topic of the subscription that has the event, or "".
	owner string
	// done says that the app has the event, and that its acknowledgment waits for those of earlier ones.
	done bool
}

// connect returns the connection, and opens a new one if the last one has ended.
func (l *link) connect(ctx context.Context) (*connection, error) {
	select {
	case l.lock <- struct{}{}:
		defer func() { <-l.lock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if l.conn != nil && l.conn.ended.Err() == nil {
		return l.conn, nil
	}
	c := &connection{shared: l.shared, slots: make(chan struct{}, maxWaiting), sending: make(chan struct{}, l.unconfirmed), changed: make(chan struct{})}
	c.ended, c.end = context.WithCancelCause(context.Background())
	o := l.options
	o.SetConnectionLostHandler(func(_ client.Client, err error) { c.end(lostError(err)) })
	o.SetDefaultPublishHandler(func(_ client.Client, m client.Message) { c.onMessage(m) })
	c.Client = client.NewClient(&o)
	token := c.Connect()
	if err := c.wait(ctx, token); err != nil {
		c.end(err)
		c.Disconnect(0)
		return nil, fmt.Errorf("connect to the MQTT server: %w", broker.ConnectError(o.Servers[0], err))
	}
	l.conn = c
	return c, nil
}

func (l *link) close() {
	l.lock <- struct{}{}
	defer func() { <-l.lock }()
	if c := l.conn; c != nil {
		c.end(errors.New("the connection to the MQTT server is closed"))
		// The server responds in order. With this response, it has all acknowledgments.
		c.Unsubscribe(uuid.NewString()).WaitTimeout(time.Second)
		c.Disconnect(100)
	}
}

// wait returns nil only if the server has responded.
func (c *connection) wait(ctx context.Context, t client.Token) error {
	select {
	case <-t.Done():
	case <-c.ended.Done():
	case <-ctx.Done():
	}
	select {
	case <-t.Done(): // a response counts even if the connection has ended since
		return t.Error()
	default:
		return cmp.Or(context.Cause(c.ended), ctx.Err())
	}
}

// send publishes an event without waiting for the server's response, unless too many are unconfirmed.
func (c *connection) send(ctx context.Context, topic string, qos byte, retain bool, data []byte) (client.Token, error) {
	if err := cmp.Or(context.Cause(c.ended), ctx.Err()); err != nil {
		return nil, err
	}
	select {
	case c.sending <- struct{}{}:
	case <-c.ended.Done():
		return nil, context.Cause(c.ended)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	// The client blocks for 30 seconds if the connection ends before it has taken the event.
	taken := make(chan client.Token, 1)
	go func() {
		token := c.Publish(topic, qos, retain, data)
		taken <- token
		_ = c.wait(c.ended, token) // the server still counts the event when its caller has given up
		<-c.sending
	}()
	select {
	case token := <-taken:
		return token, nil
	case <-c.ended.Done():
		return nil, context.Cause(c.ended)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (c *connection) subscribe(ctx context.Context, topic string, qos byte) error {
	t := c.Subscribe(topic, qos, nil)
	if err := c.wait(ctx, t); err != nil {
		return err
	}
	for _, code := range t.(*client.SubscribeToken).Result() {
		if code > exactlyOnce { // the other codes are refusals
			return errors.New("the MQTT server has refused it: see its access rules")
		}
	}
	return nil
}

func (c *connection) onMessage(m client.Message) {
	select {
	case c.slots <- struct{}{}:
	case <-c.ended.Done():
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.inbox = append(c.inbox, &inboxMessage{Message: m})
	c.notify()
}

// notify lets the subscriptions look at the inbox. The caller holds the lock.
func (c *connection) notify() {
	close(c.changed)
	c.changed = make(chan struct{})
}

// take returns the next event of a subscription, or nil and a channel that is closed when there may be one.
func (c *connection) take(topic string) (*inboxMessage, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, m := range c.inbox {
		if m.owner != "" {
			continue
		}
		if !c.shared || matches(topic, m.Topic()) {
			m.owner = topic
			return m, nil
		}
	}
	return nil, c.changed
}

// acknowledge acknowledges an event. If inOrder is true, that waits for the earlier events of the subscription:
// a server that gets acknowledgments in another order may send later events in another order, too.
func (c *connection) acknowledge(m *inboxMessage, inOrder bool) error {
	if c.ended.Err() != nil {
		return context.Cause(c.ended)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	m.done = true
	c.flush(m.owner, inOrder)
	return nil
}

// flush sends the acknowledgments of a subscription. The caller holds the lock.
func (c *connection) flush(topic string, inOrder bool) {
	waiting := false
	c.inbox = slices.DeleteFunc(c.inbox, func(m *inboxMessage) bool {
		if m.owner != topic || waiting || c.ended.Err() != nil {
			return false
		}
		if !m.done {
			waiting = inOrder
			return false
		}
		m.Ack()
		<-c.slots
		return true
	})
}

// requeue keeps the events of a subscription for the next one. The server sends them again only to a new connection.
func (c *connection) requeue(topic string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.flush(topic, false)
	for _, m := range c.inbox {
		if m.owner == topic {
			m.owner = ""
		}
	}
	c.notify()
}

func (c *connection) events(ctx context.Context, topic string, ordered bool) iter.Seq2[*broker.Delivery, error] {
	return func(yield func(*broker.Delivery, error) bool) {
		for ctx.Err() == nil {
			if c.ended.Err() != nil {
				yield(nil, context.Cause(c.ended))
				return
			}
			m, changed := c.take(topic)
			if m == nil {
				select {
				case <-changed:
				case <-c.ended.Done():
				case <-ctx.Done():
				}
				continue
			}
			message := &contrib.NewMessage{Topic: m.Topic(), Data: m.Payload(), Metadata: map[string]string{"retained": strconv.FormatBool(m.Retained())}}
			if !yield(&broker.Delivery{NewMessage: message, Acknowledge: func() error { return c.acknowledge(m, ordered) }}, nil) {
				return
			}
		}
	}
}
