package redis

import (
	"context"
	"strconv"
	"time"

	"github.com/dapr/kit/logger"
	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/semaphore"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
)

const (
	// maxBlocking is how many sessions can wait for their next event on a connection of their own.
	maxBlocking = 4
	// maxReaderConnections is the most that all subscriptions together open to one server. Two are for the pipelines.
	maxReaderConnections = maxBlocking + maxWatches + 2
	// readsInPipeline is small, because all responses of a pipeline must arrive within one readTimeout.
	readsInPipeline = 32
)

// reader has the connections that the sessions of a component share. Their number does not depend on the topics.
type reader struct {
	client *redisclient.Client
	// reads is for commands that return events, and commands for the others. So heartbeats and
	// acknowledgements never wait behind large responses.
	reads, commands *pipelines
	// blocking limits the reads that wait at the server for one topic.
	blocking *semaphore.Weighted
	watcher  *watcher
}

// newReader connects at the first command.
func newReader(ctx context.Context, log logger.Logger, connection map[string]string) (*reader, error) {
	properties := broker.WithDefaults(connection, map[string]string{"readTimeout": "5s"})
	// If a response is lost, Redis does not send its events again to the next read of new ones. So the
	// client must not repeat a read, but report the error, and the caller begins again.
	broker.Replace(properties, "redisMaxRetries", "-1")
	// Blocking reads would use up a smaller pool. The user's settings are for publishing.
	broker.Replace(properties, "poolSize", strconv.Itoa(maxReaderConnections))
	broker.Replace(properties, "minIdleConns", "0")
	client, err := redisclient.ForStore(ctx, properties)
	if err != nil {
		return nil, err
	}
	client.SetLogger(log)
	// Even without a readTimeout, a silent connection must not hold up all topics for ever.
	limit := max(time.Duration(client.Settings.ReadTimeout), time.Minute)
	return &reader{
		client: client, reads: newPipelines(readsInPipeline, limit), commands: newPipelines(page, limit),
		blocking: semaphore.NewWeighted(maxBlocking), watcher: newWatcher(client, log),
	}, nil
}

// noteFailure makes the client of a cluster look for the servers again, because the stream may have moved.
func (r *reader) noteFailure(ctx context.Context) {
	if cluster, ok := r.client.UniversalClient.(*redis.ClusterClient); ok {
		cluster.ReloadState(ctx)
	}
}

func (r *reader) close() error {
	err := r.client.Close() // this ends the commands that wait for a response
	r.watcher.close()
	r.reads.close()
	r.commands.close()
	return err
}
