// Package redis is the driver of pubsub.redis, which uses Redis streams.
//
// The driver of the component library acknowledges a failed event, delivers events in any order, and
// keeps those that it has read ahead for a minute after its end. All instances of an app are one consumer,
// so they cannot tell whose events are whose. It needs a connection for each topic, and a round trip for
// each published event. This driver stores events in the same format.
package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	library "github.com/dapr/components-contrib/pubsub/redis"
	"github.com/dapr/kit/logger"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

type driver struct {
	log logger.Logger
	settings
	// client publishes and inspects.
	client *redisclient.Client
	// reader has the connections of all subscriptions.
	reader *reader
	// lacksMinID says that the server is too old to trim a stream by age.
	lacksMinID atomic.Bool
	// temporary is nil unless the consumerID ends with this sidecar.
	temporary *temporaryGroups

	// trimming has a value while a session trims. All do so at their start, which would take a connection each.
	trimming    chan struct{}
	trimWarning rate.Sometimes
	// unreadWarnings has a *rate.Sometimes for each topic that has lost events without a subscriber.
	unreadWarnings sync.Map
	// cutOff has each broker.Subscriber whose last session has failed. Its next one must find its group.
	cutOff sync.Map

	mu sync.Mutex
	// unreleased has, by group, the consumers of sessions that could not release their events.
	unreleased map[broker.Subscriber][]string
}

// New returns the driver.
func New(l logger.Logger) contrib.PubSub {
	return &driver{
		log: l, unreleased: make(map[broker.Subscriber][]string),
		trimming: make(chan struct{}, 1), trimWarning: rate.Sometimes{Interval: time.Hour},
	}
}

// Init connects to the server.
func (d *driver) Init(ctx context.Context, m contrib.Metadata) error {
	settings, connection, err := decode(m.Properties)
	if err != nil {
		return err
	}
	d.settings = settings
	if d.maxLen > 0 && d.ttl > 0 {
		d.log.Warn("streamTTL has no effect, because maxLenApprox is set: remove one of them")
	}
	d.client, err = redisclient.ForStore(ctx, broker.WithDefaults(connection, map[string]string{"readTimeout": "30s", "redisMinRetryInterval": "8ms"}))
	if err != nil {
		return err
	}
	d.client.SetLogger(d.log)
	if err := d.client.Ping(ctx).Err(); err != nil {
		return fmt.Errorf("connect to Redis at %s: %w", d.client.Settings.Host, err)
	}
	d.client.WatchMemory(ctx, redisclient.Contents{Name: "topics with their undelivered events"})
	if broker.HasTemporaryConsumer(ctx) {
		d.holdTemporaryGroups(ctx)
	}
	d.reader, err = newReader(ctx, d.log, connection)
	return err
}

// MaxInFlight tells the sidecar how many calls to admit.
func (d *driver) MaxInFlight() int { return d.client.MaxInFlight() }

// Close closes the connections.
func (d *driver) Close() (err error) {
	if d.temporary != nil {
		d.temporary.stop()
		defer d.temporary.renewing.Wait()
	}
	if d.reader != nil {
		err = d.reader.close()
	}
	if d.client != nil {
		err = errors.Join(err, d.client.Close())
	}
	return err
}

// Features implements contrib.PubSub.
func (d *driver) Features() []contrib.Feature { return nil }

// Behaviour implements broker.Declarer.
func (d *driver) Behaviour() broker.Behaviour {
	b := broker.Behaviour{Redelivery: broker.Counted, Durable: true, KeepsOrder: true, Parallel: cmp.Or(d.concurrency, standardConcurrency), CheckTopic: checkTopic}
	b.Matches = topicapi.Matches
	b.ReportsWildcard = true
	b.Broadcast = func(req contrib.SubscribeRequest) broker.Tail {
		if topicapi.HasWildcard(req.Topic) {
			return &wildcardTail{driver: d, req: req, tails: make(map[string]*tail)}
		}
		return &tail{driver: d, req: req}
	}
	switch {
	case d.concurrency > 0:
		b.ParallelSetting = "concurrency"
	case d.mode == contrib.Single:
		b.Parallel = 1
		b.ParallelSetting = contrib.ConcurrencyKey
	}
	if d.timeoutChosen && d.interval > 0 { // a redeliverInterval of 0 lifts the limit, as in the library
		b.TimeLimit = d.timeout
	}
	return b
}

func checkTopic(topic string, _ bool) error {
	if strings.Contains(topic, "||") {
		return errors.New("a topic in Redis must not contain ||, because it would take the place of a key of a state store or a lock")
	}
	return nil
}

// GetComponentMetadata returns the names of the settings.
func (d *driver) GetComponentMetadata() metadata.MetadataMap {
	return library.NewRedisStreams(d.log).(interface{ GetComponentMetadata() metadata.MetadataMap }).GetComponentMetadata()
}
