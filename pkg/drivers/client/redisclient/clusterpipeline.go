package redisclient

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/redis/go-redis/v9"
)

// The client of a cluster splits a pipeline by node, and sends a part again if it got no connection. A node's gate must
// not repeat that part too, or it would be executed twice. The client gives up after a few attempts, so clusterHook goes on.

// errAwaitsPool is errFull for a command whose node has open connections to wait for.
var errAwaitsPool = fmt.Errorf("%w", errFull)

// splitByCluster is the key that marks the context of a pipeline of the cluster's client.
type splitByCluster struct{}

// sendPart passes a node's part of a pipeline through the gate once.
func (h gateHook) sendPart(ctx context.Context, commands []redis.Cmder, send func() error) error {
	mayWait, err := h.gate.Try(ctx, send)
	if mayWait {
		setErr(commands, errAwaitsPool)
	}
	return err
}

// clusterHook is a hook of a cluster's client that sends the commands of a pipeline again while they wait for a connection.
type clusterHook struct{}

// DialHook implements redis.Hook.
func (clusterHook) DialHook(next redis.DialHook) redis.DialHook { return next }

// ProcessHook implements redis.Hook.
func (clusterHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

// ProcessPipelineHook implements redis.Hook.
func (clusterHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	awaitsPool := func(c redis.Cmder) bool { return errors.Is(c.Err(), errAwaitsPool) }
	return func(ctx context.Context, commands []redis.Cmder) error {
		ctx = context.WithValue(ctx, splitByCluster{}, true)
		err := next(ctx, commands)
		for err != nil && slices.ContainsFunc(commands, awaitsPool) {
			waiting := slices.Clone(commands)
			if commands[0].Name() != "multi" { // a transaction has one node, and is refused as a whole
				waiting = slices.DeleteFunc(waiting, func(c redis.Cmder) bool { return !awaitsPool(c) })
			}
			setErr(waiting, nil)
			_ = next(ctx, waiting) // the commands have the errors
			err = firstErr(commands)
		}
		return err
	}
}

func firstErr(commands []redis.Cmder) error {
	for _, command := range commands {
		if err := command.Err(); err != nil {
			return err
		}
	}
	return nil
}
