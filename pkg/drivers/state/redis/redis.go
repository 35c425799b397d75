// Package redis is the state store for Redis. The driver of components-contrib needs the command INFO, keeps its first
// token of Entra ID, sends the entries of a bulk request one by one, and has these bugs in its writes:
//
//   - If one etag in a transaction did not match, the other operations were executed.
//   - A first-write replaced an existing value.
//   - A new value without a time to live kept the one of the old value.
//   - If the server was down, the error said that the etag did not match.
//   - If the response to a write was late or lost, the write was repeated, and its etag no longer matched.
//   - A write with strong consistency succeeded although no replica had it.
//
// The format of the stored values is the same as the driver's: a hash with the fields
// data and version, or a JSON document.
package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"

	library "github.com/dapr/components-contrib/common/component/redis"
	"github.com/dapr/components-contrib/state"
	redisstate "github.com/dapr/components-contrib/state/redis"
	"github.com/dapr/kit/logger"
	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
)

// Store is a Redis state store.
type Store struct {
	*redisstate.StateStore // only for the names of the settings: it never connects

	log         logger.Logger
	indexSetup  instanceindex.Setup
	client      *redisclient.Client
	scanner     *redisclient.Scanner
	pipeline    *pipeline              // for single reads and writes; nil if client must send them
	hasJSON     bool                   // the server supports JSON documents
	indexes     *map[string]queryIndex // by name; a pointer, because Store is a comparable type
	replication replication
	sharded     atomic.Bool // the server refuses a script with keys in several hash slots
	probed      atomic.Bool // the server has told whether it does
}

// New returns a store. Call Init before other methods.
func New(log logger.Logger) state.Store {
	return &Store{StateStore: redisstate.NewRedisStateStore(log).(*redisstate.StateStore), log: log}
}

// Init connects to the server. Close the store even if Init fails.
func (s *Store) Init(ctx context.Context, md state.Metadata) error {
	text, _ := md.GetProperty("queryIndexes")
	indexes, err := parseQueryIndexes(text)
	if err != nil {
		return fmt.Errorf("redis: metadata queryIndexes: %w", err)
	}
	client, err := redisclient.ForStore(ctx, md.Properties)
	if err != nil {
		return fmt.Errorf("redis: %w", err)
	}
	if err := reach(ctx, client.Settings.Host); err != nil {
		return errors.Join(err, client.Close())
	}
	client.SetLogger(s.log)
	s.client = client
	s.scanner = redisclient.NewScanner(client)
	if err := s.Ping(ctx); err != nil {
		return err
	}
	if s.hasJSON, err = s.supportsJSON(ctx); err != nil {
		return fmt.Errorf("redis: %w", err)
	}
	if err := s.createQueryIndexes(ctx, indexes); err != nil {
		return fmt.Errorf("redis: metadata queryIndexes: %w", err)
	}
	settings := &client.Settings
	s.sharded.Store(settings.RedisType == library.ClusterType)
	if err := s.probeShards(ctx, ""); err != nil {
		return err
	}
	if err := s.countReplicas(ctx); err != nil {
		return err
	}
	isCache := settings.TTLInSeconds != nil && *settings.TTLInSeconds > 0
	switch {
	case driverreport.ForActors(md.Properties):
		client.WatchMemory(ctx, redisclient.Contents{Name: "the state of actors and running workflows"})
	case !isCache:
		client.WatchMemory(ctx, redisclient.Contents{Name: "saved values"})
	}
	_, cluster := client.UniversalClient.(*redis.ClusterClient)
	// rueidis repeats any command whose connection has reached its age, also a write with an etag.
	renews := settings.UseEntraID || settings.MaxConnAge > 0
	if !cluster && !settings.Failover && !renews {
		s.pipeline, err = newPipeline(settings)
	}
	return err
}

// Ping returns an error if the server does not respond, or refuses the user.
func (s *Store) Ping(ctx context.Context) error {
	if err := s.client.Ping(ctx).Err(); err != nil {
		return fmt.Errorf("redis: connect to %s: %w", s.client.Settings.Host, err)
	}
	return nil
}

// supportsJSON sends a command of the module without its arguments.
func (s *Store) supportsJSON(ctx context.Context) (bool, error) {
	server, err := s.client.Primary(ctx, "")
	if err != nil {
		return false, err
	}
	if err = server.Do(ctx, "JSON.GET").Err(); err != nil && !isResponse(err) {
		return false, err
	}
	return !redis.HasErrorPrefix(err, "unknown command"), nil
}

// isResponse reports whether an error has come from the server.
func isResponse(err error) bool { return errors.As(err, new(redis.Error)) }

// Features implements state.Store.
func (s *Store) Features() []state.Feature {
	if s.hasJSON {
		return []state.Feature{state.FeatureETag, state.FeatureTransactional, state.FeatureTTL, state.FeatureQueryAPI, state.FeatureKeysLike}
	}
	return []state.Feature{state.FeatureETag, state.FeatureTransactional, state.FeatureTTL, state.FeatureKeysLike}
}

// ReportsConflicts tells the building block that each conflict is an ETagError.
func (*Store) ReportsConflicts() {}

// AnswersQueries tells the building block to pass queries on also if the server lacks the module for JSON, because
// the error of Query names that.
func (*Store) AnswersQueries() bool { return true }

// firstVersion is the metadata with the version that a write without an etag gives to its key, in place of the next.
const firstVersion = "daprFirstVersion"

// UniqueETags tells the building block how to create a key whose ETags do not begin again after a delete.
func (*Store) UniqueETags() map[string]string {
	return map[string]string{firstVersion: strconv.FormatInt(1+rand.Int64N(1<<52), 10)}
}

// NextETag tells the building block the version that a write leads to.
func (*Store) NextETag(etag string, metadata map[string]string) string {
	if etag == "" {
		return cmp.Or(metadata[firstVersion], "1")
	}
	version, err := strconv.ParseUint(etag, 10, 63)
	if err != nil {
		return ""
	}
	return strconv.FormatUint(version+1, 10)
}

// reach returns an error at once if no server listens. Otherwise the client would retry
// until the context ends, and not say why.
func reach(ctx context.Context, hosts string) error {
	var errs []error
	for host := range strings.SplitSeq(hosts, ",") {
		conn, err := deadpeer.Dial(ctx, "tcp", host)
		if err == nil {
			return conn.Close()
		}
		errs = append(errs, err)
	}
	return fmt.Errorf("redis: %w", errors.Join(errs...))
}

// MaxInFlight tells the sidecar how many calls to admit.
func (s *Store) MaxInFlight() int {
	if s.pipeline == nil {
		return s.client.MaxInFlight()
	}
	return 1<<ringScale + s.client.MaxInFlight()
}

// Close closes the connections.
func (s *Store) Close() error {
	if s.client == nil {
		return nil
	}
	if s.pipeline != nil {
		s.pipeline.client.Close()
	}
	return s.client.Close()
}

// NeverThrottles tells the building block that the database has no rate limit.
func (*Store) NeverThrottles() {}
