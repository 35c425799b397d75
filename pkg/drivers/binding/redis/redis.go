// Package redis is the driver of bindings.redis. The one of the component library
//
//   - keeps its first token of Entra ID for new connections;
//   - repeats an increment whose response is late or lost, and a get that deletes;
//   - sets the time to live with a second command, and deletes the key for one of 0 or below a second.
package redis

import (
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"time"

	"github.com/dapr/components-contrib/bindings"
	library "github.com/dapr/components-contrib/common/component/redis"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"
	kitmetadata "github.com/dapr/kit/metadata"
	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

const increment bindings.OperationKind = "increment"

// incrementScript takes a time to live in milliseconds.
const incrementScript = `redis.call("INCR", KEYS[1])
return redis.call("PEXPIRE", KEYS[1], ARGV[1])`

// getDeleteScript is GETDEL for servers before Redis 6.2, such as Azure Cache for Redis.
const getDeleteScript = `local value = redis.call("GET", KEYS[1])
redis.call("DEL", KEYS[1])
return value`

type driver struct {
	log    logger.Logger
	client *redisclient.Client
}

// New returns the driver. Call Init before other methods.
func New(log logger.Logger) bindings.OutputBinding { return &driver{log: log} }

// Init connects to the server.
func (d *driver) Init(ctx context.Context, m bindings.Metadata) (err error) {
	if d.client, err = redisclient.New(ctx, m.Properties, library.Settings{RedisMinRetryInterval: library.Duration(8 * time.Millisecond)}); err != nil {
		return err
	}
	d.client.SetLogger(d.log)
	if err := d.client.Ping(ctx).Err(); err != nil {
		return fmt.Errorf("connect to Redis at %s: %w", d.client.Settings.Host, err)
	}
	d.client.WatchMemory(ctx, redisclient.Contents{Name: "values and counters"})
	return nil
}

// Operations implements bindings.OutputBinding.
func (*driver) Operations() []bindings.OperationKind {
	return []bindings.OperationKind{bindings.CreateOperation, bindings.DeleteOperation, bindings.GetOperation, increment}
}

// Invoke implements bindings.OutputBinding. Only a get has a response, which is empty for a missing key.
func (d *driver) Invoke(ctx context.Context, r *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
	key := r.Metadata["key"]
	if key == "" {
		return nil, errclass.Mistake.Mark(errors.New("the request has no key: add the metadata key"))
	}
	switch r.Operation {
	case bindings.GetOperation:
		return d.get(ctx, key, r.Metadata["delete"] == "true")
	case bindings.DeleteOperation:
		return nil, d.client.Del(ctx, key).Err()
	}
	ttl, err := timeToLive(r.Metadata)
	switch {
	case err != nil:
		return nil, err
	case r.Operation == bindings.CreateOperation:
		return nil, d.client.Set(ctx, key, r.Data, ttl).Err()
	case r.Operation != increment:
		return nil, errclass.Mistake.Mark(fmt.Errorf("the operation %q is not one of %s", r.Operation, d.Operations()))
	case ttl == 0:
		return nil, d.client.Once(ctx, "incr", key).Err()
	}
	return nil, d.client.Once(ctx, "eval", incrementScript, 1, key, ttl.Milliseconds()).Err()
}

func (d *driver) get(ctx context.Context, key string, remove bool) (*bindings.InvokeResponse, error) {
	var response *redis.Cmd
	if remove {
		response = d.client.Once(ctx, "getdel", key)
		if redis.HasErrorPrefix(response.Err(), "unknown command") {
			response = d.client.Once(ctx, "eval", getDeleteScript, 1, key)
		}
	} else {
		response = d.client.Do(ctx, "get", key)
	}
	value, err := response.Text()
	switch {
	case errors.Is(err, redis.Nil):
		return new(bindings.InvokeResponse), nil
	case err != nil:
		return nil, err
	}
	return &bindings.InvokeResponse{Data: []byte(value)}, nil
}

// timeToLive returns at least a millisecond, or 0 if the request sets none.
func timeToLive(request map[string]string) (time.Duration, error) {
	text, _ := kitmetadata.GetMetadataProperty(request, metadata.TTLMetadataKey, metadata.TTLInSecondsMetadataKey)
	if seconds, err := strconv.ParseInt(text, 10, 64); text == "" || err == nil && seconds >= -1 {
		return time.Duration(min(max(seconds, 0), math.MaxInt32)) * time.Second, nil
	}
	ttl, err := schedule.ParseDuration(text)
	switch {
	case err != nil || ttl < 0:
		return 0, errclass.Mistake.Mark(fmt.Errorf("the time to live is %.40q: write a number of seconds, a duration such as 90m, or 0 for none", text))
	case ttl == 0:
		return 0, nil
	}
	return max(ttl, time.Millisecond), nil
}

// GetComponentMetadata returns the names of the settings.
func (*driver) GetComponentMetadata() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[library.Settings](), &names, metadata.BindingType)
	return names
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
