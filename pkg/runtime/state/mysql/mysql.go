// Package mysql is the state store for MySQL and MariaDB. It uses the driver of
// components-contrib and fixes four bugs:
//
//   - Keys that differ only in case, accents or trailing spaces were the same key.
//   - A first-write failed if the key had an expired value that was not deleted yet.
//   - A write failed if the server ended it because of a deadlock.
//   - Init failed if another sidecar created the schema at the same time.
package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dapr/components-contrib/state"
	driver "github.com/dapr/components-contrib/state/mysql"
	"github.com/dapr/kit/logger"
	"github.com/dapr/kit/metadata"
	client "github.com/go-sql-driver/mysql"

	"github.com/hyperdapr/dapr/pkg/backoff"
)

// Store is a MySQL state store.
type Store struct {
	*driver.MySQL

	log   logger.Logger
	db    *sql.DB // the driver does not export its own
	table string
	id    column
}

// New returns a store. Call Init before other methods.
func New(log logger.Logger) state.Store {
	return &Store{MySQL: driver.NewMySQLStateStore(log).(*driver.MySQL), log: log}
}

// Init connects to the server and creates missing tables.
func (s *Store) Init(ctx context.Context, md state.Metadata) error {
	if err := s.initDriver(ctx, md); err != nil {
		return err
	}
	where := struct { // the fields and defaults of the driver
		ConnectionString, SchemaName, TableName string
	}{SchemaName: "dapr_state_store", TableName: "state"}
	if err := metadata.DecodeMetadata(md.Properties, &where); err != nil {
		return err
	}
	config, err := client.ParseDSN(where.ConnectionString)
	if err != nil {
		return err
	}
	config.DBName = where.SchemaName
	connector, err := client.NewConnector(config)
	if err != nil {
		return err
	}
	s.db, s.table = sql.OpenDB(connector), where.TableName
	if err := s.distinguishKeys(ctx); err != nil {
		s.log.Warnf("table %s may treat keys that differ only in case, accents or trailing spaces as the same key. To fix this, change its column id to VARBINARY(1020): %v", s.table, err)
	}
	return nil
}

// initDriver retries if another sidecar was faster. The driver checks for the database and for a column before it
// creates them, so it can lose each of these two races once.
func (s *Store) initDriver(ctx context.Context, md state.Metadata) error {
	for retries := 2; ; retries-- {
		err := s.MySQL.Init(ctx, md)
		if retries == 0 || !is(err, databaseExists, duplicateColumn) {
			return err
		}
		_ = s.MySQL.Close() // Init opens new connections
	}
}

// ReportsConflicts tells the building block that each conflict is an ETagError.
func (*Store) ReportsConflicts() {}

// Close closes the connections.
func (s *Store) Close() error {
	err := s.MySQL.Close()
	if s.db != nil {
		err = errors.Join(err, s.db.Close())
	}
	return err
}

// Get implements state.Store.
func (s *Store) Get(ctx context.Context, r *state.GetRequest) (found *state.GetResponse, err error) {
	err = s.withKeys(ctx, func() (err error) {
		found, err = s.MySQL.Get(ctx, r)
		return err
	}, r.Key)
	return found, err
}

// BulkGet implements state.BulkStore.
func (s *Store) BulkGet(ctx context.Context, r []state.GetRequest, o state.BulkGetOpts) (found []state.BulkGetResponse, err error) {
	err = s.withKeys(ctx, func() (err error) {
		found, err = s.MySQL.BulkGet(ctx, r, o)
		return err
	}, keysOf(r)...)
	return found, err
}

// Set implements state.Store.
func (s *Store) Set(ctx context.Context, r *state.SetRequest) error {
	err := s.withKeys(ctx, func() error {
		return s.insert(ctx, []any{r.Key}, func() error { return s.MySQL.Set(ctx, r) })
	}, r.Key)
	return s.explainSize(ctx, err, *r)
}

// Delete implements state.Store.
func (s *Store) Delete(ctx context.Context, r *state.DeleteRequest) error {
	return s.withKeys(ctx, func() error {
		return again(ctx, func() error { return s.MySQL.Delete(ctx, r) })
	}, r.Key)
}

// BulkSet implements state.BulkStore.
func (s *Store) BulkSet(ctx context.Context, r []state.SetRequest, o state.BulkStoreOpts) error {
	return state.DoBulkSetDelete(ctx, r, s.Set, o)
}

// BulkDelete implements state.BulkStore.
func (s *Store) BulkDelete(ctx context.Context, r []state.DeleteRequest, o state.BulkStoreOpts) error {
	return state.DoBulkSetDelete(ctx, r, s.Delete, o)
}

// Multi implements state.TransactionalStore.
func (s *Store) Multi(ctx context.Context, r *state.TransactionalStateRequest) error {
	keys := make([]any, len(r.Operations))
	for i, o := range r.Operations {
		keys[i] = o.GetKey()
	}
	err := s.withKeys(ctx, func() error {
		return s.insert(ctx, keys, func() error { return s.MySQL.Multi(ctx, r) })
	}, keysOf(r.Operations)...)
	return s.explainSize(ctx, err, r.Operations...)
}

// insert calls write. If a first-write fails because a key exists, insert deletes the
// expired values of the keys and tries again. If the key still exists, it returns an
// ETagError.
func (s *Store) insert(ctx context.Context, keys []any, write func() error) error {
	err := again(ctx, write)
	if !is(err, duplicateEntry) {
		return err
	}
	purged, purgeErr := s.purge(ctx, keys)
	if purgeErr != nil {
		return errors.Join(err, purgeErr)
	}
	if purged {
		err = again(ctx, write)
	}
	if is(err, duplicateEntry) {
		return state.NewETagError(state.ETagMismatch, err)
	}
	return err
}

// again calls write, and retries if another writer caused a deadlock.
func again(ctx context.Context, write func() error) error {
	const attempts = 10
	for attempt := 1; ; attempt++ {
		err := write()
		if attempt == attempts || !is(err, deadlock, autoIncrementBusy) {
			return err
		}
		if !backoff.Sleep(ctx, backoff.Jitter(time.Duration(attempt)*time.Millisecond)) {
			return err
		}
	}
}

// purge deletes the expired values of the keys. It reports whether there were any.
func (s *Store) purge(ctx context.Context, keys []any) (bool, error) {
	marks := strings.TrimSuffix(strings.Repeat("?,", len(keys)), ",")
	//nolint:gosec // the driver has checked the table's name, and marks are question marks
	result, err := s.db.ExecContext(ctx, "DELETE FROM "+s.table+" WHERE id IN ("+marks+") AND expiredate <= CURRENT_TIMESTAMP", keys...)
	if err != nil {
		return false, fmt.Errorf("remove expired values: %w", err)
	}
	n, err := result.RowsAffected()
	return n > 0, err
}

// Error numbers of MySQL.
const (
	databaseExists       = 1007
	duplicateColumn      = 1060
	duplicateEntry       = 1062
	deadlock             = 1213
	mixedCollations      = 1267
	incorrectString      = 1366
	autoIncrementBusy    = 1467
	impossibleConversion = 3988
)

func is(err error, numbers ...uint16) bool {
	var e *client.MySQLError
	return errors.As(err, &e) && slices.Contains(numbers, e.Number)
}

// UniqueETags tells the building block that no ETag comes back: each is random.
func (*Store) UniqueETags() map[string]string { return nil }
