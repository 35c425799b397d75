package redisclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/redis/go-redis/v9"
)

const (
	// sentinelTimeout is the time for a Sentinel's response. go-redis waits for it three times before it uses another
	// Sentinel, and must be done within the timeout of one dial.
	sentinelTimeout = time.Second
	// slotsTimeout is the time in which a node of a cluster must name the slots before the next one is asked.
	slotsTimeout = 3 * time.Second
)

// newClient returns the client of go-redis for the options, and makes it leave servers that hang or were demoted.
func (c *Client) newClient(o *redis.UniversalOptions) redis.UniversalClient {
	prepare := func(*redis.Client) {}
	if o.MasterName != "" {
		o, prepare = forSentinels(o)
	}
	client := redis.NewUniversalClient(o)
	switch client := client.(type) {
	case *redis.Client:
		prepare(client)
		client.AddHook(observer(c.observeServer))
		c.gates.add(client)
	case *redis.ClusterClient:
		client.AddHook(clusterHook{})
		client.OnNewNode(func(node *redis.Client) {
			prepare(node)
			node.AddHook(slotsLimit{func(ctx context.Context, err error) error {
				if errors.As(err, new(net.Error)) { // only the other nodes can say who has taken over
					client.ReloadState(ctx)
				}
				return err
			}})
			c.gates.add(node)
		})
	}
	return client
}

// forSentinels returns options with which a Sentinel that hangs is given up, and a function that gives the client of a
// data server the user's values back before its first command. go-redis has only one set of options for both.
func forSentinels(o *redis.UniversalOptions) (sentinels *redis.UniversalOptions, restore func(*redis.Client)) {
	plain := o.Simple()
	plain.MinIdleConns = 0
	unused := redis.NewClient(plain) // it fills in the defaults, and does not connect
	defer unused.Close()
	data := unused.Options()

	sentinels = new(*o)
	sentinels.ReadTimeout, sentinels.MaxRetries = sentinelTimeout, -1
	sentinels.WriteTimeout, sentinels.PoolTimeout = cmp.Or(data.WriteTimeout, -1), data.PoolTimeout
	return sentinels, func(server *redis.Client) {
		server.Options().ReadTimeout = data.ReadTimeout
		server.Options().MaxRetries = data.MaxRetries
	}
}

// Reconnect replaces each connection before its next use, so that the client looks for its server again.
func (c *Client) Reconnect() { c.connections.Retire() }

// observeServer handles an error of a client that has one server.
func (c *Client) observeServer(_ context.Context, err error) error {
	if redis.IsReadOnlyError(err) { // go-redis closes one connection at most, and none after a transaction
		c.Reconnect()
	}
	if _, moved := redis.IsMovedError(err); moved {
		return fmt.Errorf("%w: the server is a node of a Redis Cluster: set redisType to cluster", err)
	}
	return err
}

// observer is a hook of go-redis that sees the error of each command, and may add to it.
type observer func(context.Context, error) error

// DialHook implements redis.Hook.
func (observer) DialHook(next redis.DialHook) redis.DialHook { return next }

// ProcessHook implements redis.Hook.
func (observe observer) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, command redis.Cmder) error {
		if err := next(ctx, command); err != nil {
			return observe(ctx, err)
		}
		return nil
	}
}

// ProcessPipelineHook implements redis.Hook.
func (observe observer) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, commands []redis.Cmder) error {
		err := next(ctx, commands)
		for _, command := range commands {
			if command.Err() != nil {
				command.SetErr(observe(ctx, command.Err()))
			}
		}
		return err
	}
}

// slotsLimit is an observer that also applies slotsTimeout. go-redis asks one node after the other, without a deadline.
type slotsLimit struct{ observer }

// ProcessHook implements redis.Hook.
func (s slotsLimit) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	observed := s.observer.ProcessHook(next)
	return func(ctx context.Context, command redis.Cmder) error {
		if _, asksForSlots := command.(*redis.ClusterSlotsCmd); !asksForSlots {
			return observed(ctx, command)
		}
		ctx, cancel := context.WithTimeout(ctx, slotsTimeout)
		defer cancel()
		return next(ctx, command)
	}
}
