package redis

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// eventsSetting says which changes a server publishes.
	eventsSetting = "notify-keyspace-events"
	// neededEvents are the channels of keys; commands for any type and for strings; expired and evicted keys.
	neededEvents = "Kg$xe"
)

// survey calls check for each primary, and returns them with whether each has become a replica.
func (d *driver) survey(ctx context.Context, check func(context.Context, *redis.Client) error) (map[*redis.Client]bool, error) {
	var mu sync.Mutex
	servers := make(map[*redis.Client]bool)
	return servers, d.client.EachPrimary(ctx, func(ctx context.Context, server *redis.Client) error {
		info, err := server.Info(ctx, "replication").Result()
		if err != nil && !errors.As(err, new(redis.Error)) { // the user may have no right to INFO
			return err
		}
		if strings.Contains(info, "master_link_status:down") {
			d.client.Reconnect()
			return errors.New("the Redis server is a replica that has lost its primary: make redisHost lead to the primary")
		}
		mu.Lock()
		servers[server] = strings.Contains(info, "role:slave")
		mu.Unlock()
		return check(ctx, server)
	})
}

// awaitOtherServers returns an error when subscriptions at the servers could miss a change. Their connections stay
// open and respond to pings when a shard is added, a primary is demoted, or somebody turns the events off.
func (d *driver) awaitOtherServers(ctx context.Context, subscribed map[*redis.Client]bool) error {
	stillReports := func(ctx context.Context, server *redis.Client) error {
		if _, missing, _ := events(ctx, server); missing != "" { // reportChanges has logged the error
			return fmt.Errorf("the Redis server has lost %s from its %s", missing, eventsSetting)
		}
		return nil
	}
	for backoff.Sleep(ctx, deadpeer.Limit) {
		limited, cancel := context.WithTimeout(ctx, deadpeer.Limit)
		current, err := d.survey(limited, stillReports)
		cancel()
		if err != nil {
			return err
		}
		if !maps.Equal(current, subscribed) {
			d.client.Reconnect()
			return errors.New("the primaries of Redis have changed")
		}
	}
	return ctx.Err()
}

// events returns the value of eventsSetting, and what it lacks of neededEvents.
func events(ctx context.Context, server *redis.Client) (flags, missing string, err error) {
	settings, err := server.ConfigGet(ctx, eventsSetting).Result()
	if err != nil {
		return "", "", err
	}
	flags = settings[eventsSetting]
	for _, flag := range neededEvents {
		if !strings.ContainsRune(flags, flag) && (flag == 'K' || !strings.Contains(flags, "A")) {
			missing += string(flag)
		}
	}
	return flags, missing, nil
}

// reportChanges makes a server publish the changes of keys, and keeps its other settings.
func (d *driver) reportChanges(ctx context.Context, server *redis.Client) error {
	flags, missing, err := events(ctx, server)
	if err != nil {
		d.log.Infof("the Redis server does not tell its settings (%v): make sure that %s contains %s", err, eventsSetting, neededEvents)
		return nil
	}
	if missing == "" {
		return nil
	}
	if err := server.ConfigSet(ctx, eventsSetting, flags+missing).Err(); err != nil {
		return fmt.Errorf("the Redis server does not report changes of keys: set its %s to %s: %w", eventsSetting, flags+missing, err)
	}
	return nil
}
