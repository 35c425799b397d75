// Package cassandra is the state store for Apache Cassandra. It has the settings and the table of the driver in
// components-contrib. That driver has faults that a wrapper cannot fix:
//
//   - It waits only 600 ms for a response, also while the server creates the table.
//   - It connects to the whole cluster again for each request that names a consistency.
package cassandra

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/cassandra"
	"github.com/dapr/components-contrib/state/utils"
	"github.com/dapr/kit/logger"
	"github.com/gocql/gocql"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/client/conns"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
)

const (
	// connectTimeout is short, because the client tries the hosts one after the other.
	connectTimeout = 3 * time.Second
	// responseTimeout limits a request whose context allows more.
	responseTimeout = time.Minute
	// maxTTL is the limit of the server, in seconds.
	maxTTL = 20 * 365 * 24 * 60 * 60
)

type store struct {
	state.BulkStore
	driver.KeyRule
	driver.OneByOne // the requests share connections; a batch across partitions would only load its coordinator

	sessions *conns.Reopening[*gocql.Session]
	table    string // with its keyspace
	// completeRead is the level for lists of keys, exports, imports and re-encryption.
	completeRead gocql.Consistency
}

// New returns a store. Call Init before other methods.
func New(logger.Logger) state.Store {
	s := &store{KeyRule: driver.KeyRule{MaxBytes: 65535, UTF8: true}}
	s.BulkStore = state.NewDefaultBulkStore(s)
	return s
}

// Init implements state.Store.
func (s *store) Init(ctx context.Context, md state.Metadata) error {
	c, cluster, err := parse(md.Properties)
	if err != nil {
		return err
	}
	if err := dryrun.Stop(ctx); err != nil {
		return err
	}
	if s.sessions, err = conns.NewReopening(cluster.CreateSession, (*gocql.Session).Close); err != nil {
		return err
	}
	s.table = c.Keyspace + "." + c.Table
	s.completeRead = overlapping(cluster.Consistency)
	// The server refuses a user who may not create tables even if the table exists.
	readOne := func(q *gocql.Query) error { return q.Consistency(gocql.One).Exec() }
	if s.query(ctx, readOne, "SELECT key FROM "+s.table+" WHERE key = 'none'") == nil {
		return nil
	}
	for _, statement := range []string{
		fmt.Sprintf("CREATE KEYSPACE IF NOT EXISTS %s WITH replication = {'class': 'SimpleStrategy', 'replication_factor': %d}", c.Keyspace, c.ReplicationFactor),
		"CREATE TABLE IF NOT EXISTS " + s.table + " (key text PRIMARY KEY, value blob)",
	} {
		if err := s.query(ctx, (*gocql.Query).Exec, statement); err != nil {
			s.sessions.Close()
			return fmt.Errorf("create the table %s: %w", s.table, err)
		}
	}
	return nil
}

// query calls execute with a statement. A session knows its hosts only by address, and learns of new ones only from
// those. So a session that reaches none is replaced. It has not sent the statement then.
func (s *store) query(ctx context.Context, execute func(*gocql.Query) error, statement string, values ...any) error {
	unsent := func(err error) bool {
		return errors.Is(err, gocql.ErrNoConnections) || errors.Is(err, gocql.ErrSessionClosed)
	}
	return s.sessions.Do(ctx, unsent, func(session *gocql.Session) error {
		return execute(session.Query(statement, values...).WithContext(ctx))
	})
}

// Features implements state.Store.
func (*store) Features() []state.Feature { return []state.Feature{state.FeatureTTL} }

// GetComponentMetadata returns the names of the settings.
func (*store) GetComponentMetadata() metadata.MetadataMap {
	return new(library.Cassandra).GetComponentMetadata()
}

// Get implements state.Store.
func (s *store) Get(ctx context.Context, r *state.GetRequest) (*state.GetResponse, error) {
	var (
		response state.GetResponse
		seconds  int
		now      time.Time
	)
	strong := gocql.All
	if r.Metadata[stateapi.AskExpiryKey] != "" {
		strong = s.completeRead
	}
	read := func(q *gocql.Query) error {
		return withLevel(q, r.Options.Consistency, strong, gocql.One).Scan(&response.Data, &seconds, &now)
	}
	err := s.query(ctx, read, "SELECT value, TTL(value), toTimestamp(now()) FROM "+s.table+" WHERE key = ?", r.Key)
	if err != nil && !errors.Is(err, gocql.ErrNotFound) {
		return nil, err
	}
	if seconds > 0 {
		response.Metadata = map[string]string{state.GetRespMetaKeyTTLExpireTime: now.Add(time.Duration(seconds) * time.Second).UTC().Format(time.RFC3339)}
	}
	return &response, nil
}

// Set implements state.Store.
func (s *store) Set(ctx context.Context, r *state.SetRequest) error {
	value := r.Value
	if text, isJSON := value.(json.RawMessage); isJSON {
		value = []byte(text)
	}
	data, err := utils.Marshal(value, json.Marshal)
	if err != nil {
		return err
	}
	seconds, err := utils.ParseTTL(r.Metadata)
	if err != nil {
		return err
	}
	statement, values := "INSERT INTO "+s.table+" (key, value) VALUES (?, ?)", []any{r.Key, data}
	if seconds != nil { // otherwise the table's default applies
		statement, values = statement+" USING TTL ?", append(values, max(*seconds, 0))
	}
	// The level Any would acknowledge a write that no replica has, and that the coordinator only keeps as a hint.
	write := func(q *gocql.Query) error { return withLevel(q, r.Options.Consistency, gocql.Quorum, gocql.One).Exec() }
	return s.query(ctx, write, statement, values...)
}

// Delete implements state.Store. It always has the component's consistency.
func (s *store) Delete(ctx context.Context, r *state.DeleteRequest) error {
	return s.query(ctx, (*gocql.Query).Exec, "DELETE FROM "+s.table+" WHERE key = ?", r.Key)
}

// withLevel gives the query the level for a request's consistency. Without one, it keeps that of the component.
func withLevel(query *gocql.Query, consistency string, strong, eventual gocql.Consistency) *gocql.Query {
	switch consistency {
	case state.Strong:
		return query.Consistency(strong)
	case state.Eventual:
		return query.Consistency(eventual)
	}
	return query
}

// Close implements state.Store.
func (s *store) Close() error {
	if s.sessions != nil {
		s.sessions.Close()
	}
	return nil
}

// HasDefaultTTL tells the building block that a table can have a time to live for all its values.
func (*store) HasDefaultTTL() {}

// CheckWrite implements driver.WriteChecker. Only the server knows its limit for sizes.
func (*store) CheckWrite(_ context.Context, r *state.SetRequest) error {
	seconds, err := utils.ParseTTL64(r.Metadata)
	if seconds != nil && *seconds > maxTTL {
		return driver.KeyErrorf("a value must expire within 20 years, or never")
	}
	return err
}
