// Package mqtt has the drivers of pubsub.mqtt3 and bindings.mqtt3.
//
// The broker of the component library changes a map from several goroutines, which can end the
// process, and a failed event arrives again only after a new connection. This one has a
// connection for each subscription, and keeps events in order. The library's binding reports
// success for messages and subscriptions that the server has not accepted.
package mqtt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"reflect"
	"strconv"
	"sync"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/kit/logger"
	kitmetadata "github.com/dapr/kit/metadata"
	kitstrings "github.com/dapr/kit/strings"
	client "github.com/eclipse/paho.mqtt.golang"
	"github.com/eclipse/paho.mqtt.golang/packets"
	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
)

// settings are the component's metadata.
type settings struct {
	contrib.TLSProperties `mapstructure:",squash"`
	URL                   string `mapstructure:"url"`
	ConsumerID            string `mapstructure:"consumerID" mdignore:"true"`
	// ClientID makes the driver use one connection for everything, as the library's does.
	ClientID     string `mapstructure:"clientID"`
	QoS          byte   `mapstructure:"qos"`
	Retain       bool   `mapstructure:"retain"`
	CleanSession bool   `mapstructure:"cleanSession"`

	ConcurrencyMode contrib.ConcurrencyMode `mapstructure:"concurrencyMode" mdignore:"true"`
}

// exactlyOnce is the highest qos.
const exactlyOnce = 2

type driver struct {
	settings
	log       logger.Logger
	options   client.ClientOptions // of all connections
	publisher *link
	topics    sync.Map // those with a subscription
}

// New returns the driver.
func New(l logger.Logger) contrib.PubSub { return &driver{log: l} }

// Init connects to the server.
func (d *driver) Init(ctx context.Context, m contrib.Metadata) error {
	d.QoS = 1
	if err := kitmetadata.DecodeMetadata(m.Properties, &d.settings); err != nil {
		return err
	}
	if d.QoS > exactlyOnce {
		return fmt.Errorf("metadata qos is %d: use 0, 1 or 2", d.QoS)
	}
	err := d.configure()
	if err != nil {
		return err
	}
	if err := dryrun.Stop(ctx); err != nil {
		return err
	}
	if d.ClientID == "" {
		// A server closes the older one of two connections with the same ID.
		d.publisher = d.newLink(d.ConsumerID+"-"+uuid.NewString(), true)
		_, err = d.publisher.connect(ctx)
		if !refusesID(err) {
			return err
		}
	}
	chosen := d.ClientID != ""
	d.ClientID = cmp.Or(d.ClientID, d.ConsumerID)
	d.publisher = d.newLink(d.ClientID, d.CleanSession)
	_, err = d.publisher.connect(ctx)
	if err == nil && !chosen {
		d.log.Infof("the MQTT server accepts only the client ID %s, so all topics share one connection", d.ClientID)
	}
	return err
}

// configure makes the options of all connections from the settings.
func (d *driver) configure() error {
	server, err := broker.ParseURL(d.URL)
	if err != nil {
		return fmt.Errorf("metadata url: %w", err)
	}
	if server.Host == "" {
		return errors.New("metadata url is not the address of a server: write it as in mqtt://localhost:1883") // it can have a password
	}
	if err := checkText(d.ConsumerID + d.ClientID); err != nil {
		return fmt.Errorf("metadata consumerID or clientID: %w", err)
	}
	tls, err := contrib.ConvertTLSPropertiesToTLSConfig(d.TLSProperties)
	if err != nil {
		return err
	}
	// After a reconnect of its own, the client reports events as published that the server has never confirmed.
	d.options = *client.NewClientOptions().SetTLSConfig(tls).SetAutoAckDisabled(true).SetAutoReconnect(false)
	d.options.Servers = append(d.options.Servers, server)
	noticeSilence(&d.options, server, d.QoS)
	return nil
}

// refusesID reports whether the server may have tied the login to another client ID.
func refusesID(err error) bool {
	return errors.Is(err, packets.ErrorRefusedIDRejected) || errors.Is(err, packets.ErrorRefusedNotAuthorised) ||
		errors.Is(err, packets.ErrorRefusedBadUsernameOrPassword)
}

// window is how many unacknowledged events the most common server sends by default.
const window = 20

// Behaviour implements broker.Declarer.
func (d *driver) Behaviour() broker.Behaviour {
	b := broker.Behaviour{
		KeepsOrder: true, Parallel: 100, CheckTopic: checkTopic, Matches: matches, Window: window,
		WindowReason: fmt.Sprintf("at least %d events fail or are slow. MQTT cannot hand an event back, and a server sends no more while its limit of "+
			"unacknowledged events is reached (max_inflight_messages of mosquitto is %[1]d); a deadLetterTopic avoids this", window),
		OrderedReason: fmt.Sprintf("an event fails or is slow. With orderedBy, MQTT must get acknowledgments in order, so a server sends only "+
			"a few more events (mosquitto: %d); a deadLetterTopic avoids this", window-1),
	}
	if d.QoS == 0 { // the server expects no acknowledgments
		b.Window = 0
		b.OrderedReason = ""
	}
	if d.ConcurrencyMode == contrib.Single {
		b.Parallel = 1
		b.ParallelSetting = contrib.ConcurrencyKey
	}
	return b
}

// Features implements contrib.PubSub.
func (*driver) Features() []contrib.Feature {
	return []contrib.Feature{contrib.FeatureSubscribeWildcards}
}

// GetComponentMetadata returns the names of the settings.
func (*driver) GetComponentMetadata() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[settings](), &names, metadata.PubSubType)
	return names
}

// Publish returns when the server has confirmed the event. With a qos of 0, it confirms nothing.
func (d *driver) Publish(ctx context.Context, req *contrib.PublishRequest) error {
	conn, err := d.publisher.connect(ctx)
	if err != nil {
		return err
	}
	token, err := d.send(ctx, conn, req.Topic, req.Data, req.Metadata)
	if err != nil {
		return err
	}
	return conn.wait(ctx, token)
}

// BulkPublish implements contrib.BulkPublisher. It sends all entries in their order, and then waits for the server.
// The block has put all metadata into the entries.
func (d *driver) BulkPublish(ctx context.Context, req *contrib.BulkPublishRequest) (res contrib.BulkPublishResponse, err error) {
	conn, err := d.publisher.connect(ctx)
	if err != nil {
		return contrib.NewBulkPublishResponse(req.Entries, err), err
	}
	tokens := make([]client.Token, len(req.Entries))
	results := make([]error, len(req.Entries))
	for i, entry := range req.Entries {
		tokens[i], results[i] = d.send(ctx, conn, req.Topic, entry.Event, entry.Metadata)
	}
	for i, result := range results {
		if result == nil {
			result = conn.wait(ctx, tokens[i])
		}
		if result != nil {
			res.FailedEntries = append(res.FailedEntries, contrib.BulkPublishResponseFailedEntry{EntryId: req.Entries[i].EntryId, Error: result})
			err = cmp.Or(err, result)
		}
	}
	return res, err
}

// send applies the metadata of an event, and sends it.
func (d *driver) send(ctx context.Context, conn *connection, topic string, data []byte, properties map[string]string) (client.Token, error) {
	retain := d.Retain
	if given := properties["retain"]; given != "" {
		var err error
		retain, err = strconv.ParseBool(given)
		if err != nil {
			return nil, fmt.Errorf("metadata retain is %q: use true or false", given)
		}
	}
	return conn.send(ctx, topic, d.QoS, retain, data)
}

// Subscribe is not used, because this driver has Receive.
func (*driver) Subscribe(context.Context, contrib.SubscribeRequest, contrib.Handler) error {
	return errors.ErrUnsupported
}

// Receive implements broker.Receiver. The server keeps the events while the app is away, unless
// the component has the metadata cleanSession.
func (d *driver) Receive(ctx context.Context, req contrib.SubscribeRequest, ordered bool) (events iter.Seq2[*broker.Delivery, error], end func(), err error) {
	_, used := d.topics.LoadOrStore(req.Topic, true)
	if used {
		return nil, nil, fmt.Errorf("the app is already subscribed to the topic %s", req.Topic) // with the same client ID
	}
	l := d.publisher
	leave := func() {}
	if d.ClientID == "" {
		l = d.newLink(d.ConsumerID+"-"+req.Topic, d.CleanSession)
		leave = l.close
	}
	release := func() {
		leave()
		d.topics.Delete(req.Topic)
	}
	conn, err := l.connect(ctx)
	if err != nil {
		release()
		return nil, nil, err
	}
	if err := conn.subscribe(ctx, req.Topic, d.QoS); err != nil {
		release()
		return nil, nil, fmt.Errorf("subscribe to the topic %s: %w", req.Topic, err)
	}
	unsubscribe := d.CleanSession || kitstrings.IsTruthy(req.Metadata["unsubscribeOnClose"])
	return conn.events(ctx, req.Topic, ordered), func() {
		if unsubscribe && conn.ended.Err() == nil {
			conn.Unsubscribe(req.Topic).WaitTimeout(time.Second)
		}
		conn.requeue(req.Topic)
		release()
	}, nil
}

// Close implements contrib.PubSub.
func (d *driver) Close() error {
	if d.publisher != nil {
		d.publisher.close()
	}
	return nil
}
