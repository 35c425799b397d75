// Package redis is the driver of configuration.redis. The one of the component library
//
//   - misses changes right after subscribing and after a lost connection;
//   - has a connection for each key, and can crash the sidecar when it closes them;
//   - replaces the server's setting notify-keyspace-events, on which others may rely.
package redis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	library "github.com/dapr/components-contrib/common/component/redis"
	contrib "github.com/dapr/components-contrib/configuration"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"
	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/blocks/configuration"
	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

const (
	// batch is the number of keys in one request to the server.
	batch = 1000
	// maxSize is the size limit, in bytes, of all values in a response.
	maxSize = 64 << 20
	// responseLimit is how long the server may leave a ping unanswered. Its loss is then noticed within 10 seconds.
	responseLimit = deadpeer.Limit - deadpeer.PingAfter/2
	// separator is between the value and the version of an item.
	separator = "||"
)

type driver struct {
	log     logger.Logger
	client  *redisclient.Client
	scanner *redisclient.Scanner
	channel string // of a key's changes, without the key
}

// New returns the driver.
func New(l logger.Logger) configuration.Driver { return &driver{log: l} }

// Init connects to the server.
func (d *driver) Init(ctx context.Context, m contrib.Metadata) (err error) {
	defaults := library.Settings{RedisMaxRetries: 3, RedisMinRetryInterval: library.Duration(8 * time.Millisecond), RedisMaxRetryInterval: library.Duration(2 * time.Second)}
	if d.client, err = redisclient.New(ctx, m.Properties, defaults); err != nil {
		return err
	}
	d.client.SetLogger(d.log)
	d.scanner = redisclient.NewScanner(d.client)
	d.channel = fmt.Sprintf("__keyspace@%d__:", d.client.Settings.DB)
	if err := d.client.Ping(ctx).Err(); err != nil {
		return err
	}
	d.client.WatchMemory(ctx, redisclient.Contents{Name: "configuration items"})
	return nil
}

// MaxInFlight tells the sidecar how many calls to admit.
func (d *driver) MaxInFlight() int { return d.client.MaxInFlight() }

// Close closes the connections.
func (d *driver) Close() error {
	if d.client == nil {
		return nil
	}
	return d.client.Close()
}

// GetComponentMetadata returns the names of the settings.
func (d *driver) GetComponentMetadata() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[library.Settings](), &names, metadata.ConfigurationStoreType)
	return names
}

// Get implements configuration.Driver. It leaves out keys whose values are no strings.
func (d *driver) Get(ctx context.Context, req *contrib.GetRequest) (*contrib.GetResponse, error) {
	items, size := make(configuration.Items), 0
	read := func(keys []string) error {
		pipe := d.client.Pipeline()
		responses := make([]*redis.StringCmd, len(keys))
		for i, key := range keys {
			responses[i] = pipe.Get(ctx, key)
		}
		redisclient.Exec(ctx, pipe)
		for i, key := range keys {
			value, err := responses[i].Result()
			if err != nil && !errors.Is(err, redis.Nil) && !redis.HasErrorPrefix(err, "WRONGTYPE") {
				return fmt.Errorf("read %s: %w", key, err)
			}
			if size += len(value); size > maxSize {
				return errclass.Mistake.Mark(fmt.Errorf("the values have more than %d MiB together: read fewer keys at a time", maxSize>>20))
			}
			if item := parse(value); item.Value != "" {
				items[key] = item
			}
		}
		return nil
	}
	if len(req.Keys) > 0 {
		return &contrib.GetResponse{Items: items}, inBatches(req.Keys, read)
	}
	return &contrib.GetResponse{Items: items}, d.scan(ctx, read)
}

// scan calls visit with all keys, some at a time.
func (d *driver) scan(ctx context.Context, visit func([]string) error) error {
	scan, err := d.scanner.Keys(ctx, "")
	if err != nil {
		return fmt.Errorf("find the servers: %w", err)
	}
	for !scan.Done() {
		keys, err := scan.Next(ctx, "*", batch)
		if err != nil {
			return fmt.Errorf("read the names of all keys: %w", err)
		}
		if err := visit(keys); err != nil {
			return err
		}
	}
	return nil
}

func inBatches(keys []string, f func([]string) error) error {
	for part := range slices.Chunk(keys, batch) {
		if err := f(part); err != nil {
			return err
		}
	}
	return nil
}

// parse splits the text in the database, such as "on||2", into the value and the version. The last separator counts, so
// that a value can contain one.
func parse(text string) *contrib.Item {
	item := &contrib.Item{Value: text, Metadata: map[string]string{}}
	if i := strings.LastIndex(text, separator); i >= 0 && !json.Valid([]byte(text)) { // in JSON, it is part of a string
		item.Value, item.Version = text[:i], text[i+len(separator):]
	}
	return item
}

// Watch implements configuration.Driver. It has one connection to each primary, because the servers of a cluster
// report only the changes of their own keys.
func (d *driver) Watch(ctx context.Context, req *contrib.SubscribeRequest, watching func(), changed func(configuration.Items)) error {
	var mu sync.Mutex // of unconfirmed and the callbacks
	primaries, err := d.survey(ctx, d.reportChanges)
	if err != nil {
		return err
	}
	if len(primaries) == 0 {
		return errors.New("the Redis Cluster has no primary with hash slots")
	}
	unconfirmed := len(primaries)
	confirmed := func() {
		mu.Lock()
		defer mu.Unlock()
		if unconfirmed--; unconfirmed == 0 {
			watching()
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	report := func(key string) error {
		mu.Lock()
		defer mu.Unlock()
		if unconfirmed > 0 { // the subscription is not active yet
			return nil
		}
		resp, err := d.Get(ctx, &contrib.GetRequest{Keys: []string{key}})
		if err == nil {
			changed(configuration.Items{key: resp.Items[key]})
		}
		return err
	}
	group.Go(func() error { return d.awaitOtherServers(ctx, primaries) })
	for primary := range primaries {
		group.Go(func() error { return d.watch(ctx, primary, req.Keys, confirmed, report) })
	}
	return group.Wait()
}

// watch calls changed for each change of the keys on one server, until an error.
func (d *driver) watch(ctx context.Context, server *redis.Client, keys []string, watching func(), changed func(key string) error) error {
	sub := server.Subscribe(ctx)
	defer sub.Close()
	defer context.AfterFunc(ctx, func() { _ = sub.Close() })()
	var err error
	channels := make([]string, 0, len(keys))
	for _, key := range keys {
		channels = append(channels, d.channel+key)
	}
	if len(channels) == 0 {
		err = sub.PSubscribe(ctx, d.channel+"*")
	} else {
		err = sub.Subscribe(ctx, channels...)
	}
	unconfirmed, asked := max(len(channels), 1), false
	for err == nil {
		// TCP's probes would not reach a server behind a proxy, and a subscription has no request that could fail.
		patience := deadpeer.PingAfter
		switch {
		case unconfirmed > 0:
			patience = 0 // the time limit of the call applies
		case asked:
			patience = responseLimit
		}
		var message any
		message, err = sub.ReceiveTimeout(ctx, patience)
		if timeout := net.Error(nil); errors.As(err, &timeout) && timeout.Timeout() && !asked && unconfirmed == 0 {
			asked, err = true, sub.Ping(ctx)
			continue
		}
		asked = false
		switch m := message.(type) {
		case *redis.Subscription:
			if unconfirmed--; unconfirmed == 0 {
				watching()
			}
		case *redis.Message:
			err = changed(strings.TrimPrefix(m.Channel, d.channel))
		}
	}
	return err
}
