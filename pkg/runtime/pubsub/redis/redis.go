// Package redis is the driver of pubsub.redis, which uses Redis streams.
//
// The driver of the component library acknowledges a failed event, delivers events in any order, and
// keeps those that it has read ahead for a minute after its end. All instances of an app are one consumer,
// so they cannot tell whose events are whose. This driver publishes with the library's, and reads itself.
package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	library "github.com/dapr/components-contrib/pubsub/redis"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/pubsub"
)

type driver struct {
	contrib.PubSub
	metadata contrib.Metadata
	// timeout and interval are processingTimeout and redeliverInterval.
	timeout, interval time.Duration

	inspection inspection

	mu sync.Mutex
	// unreleased has, by topic, the consumers of sessions that could not release their events.
	unreleased map[string][]string
}

// New returns the driver.
func New(l logger.Logger) contrib.PubSub {
	return &driver{PubSub: library.NewRedisStreams(l), unreleased: make(map[string][]string)}
}

// Init connects to the server.
func (d *driver) Init(ctx context.Context, m contrib.Metadata) (err error) {
	m.Properties = pubsub.WithDefaults(m.Properties, map[string]string{"queueDepth": "20"})
	d.metadata = m
	d.timeout, err = duration(m.Properties, "processingTimeout", time.Minute)
	if err != nil {
		return err
	}
	d.interval, err = duration(m.Properties, "redeliverInterval", time.Second)
	if err != nil {
		return err
	}
	return d.PubSub.Init(ctx, m)
}

// duration reads a time with a unit, or a number of milliseconds.
func duration(properties map[string]string, field string, standard time.Duration) (time.Duration, error) {
	value := pubsub.Setting(properties, field)
	if value == "" {
		return standard, nil
	}
	if n, err := strconv.ParseUint(value, 10, 32); err == nil {
		return time.Duration(n) * time.Millisecond, nil
	}
	d, err := time.ParseDuration(value)
	if err != nil || d < 0 {
		return 0, fmt.Errorf("%s is %q: write a time, such as 15s", field, value)
	}
	return d, nil
}

// Behaviour implements pubsub.Declarer.
func (d *driver) Behaviour() pubsub.Behaviour {
	const setting, standard = "concurrency", 10
	chosen, _ := strconv.Atoi(pubsub.Setting(d.metadata.Properties, setting)) // the library has checked it
	b := pubsub.Behaviour{Redelivery: pubsub.Counted, Durable: true, KeepsOrder: true, Parallel: cmp.Or(max(chosen, 0), standard), CheckTopic: checkTopic}
	if chosen > 0 {
		b.ParallelSetting = setting
	}
	if d.interval > 0 { // as in the library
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
	return d.PubSub.(interface{ GetComponentMetadata() metadata.MetadataMap }).GetComponentMetadata()
}
