// Package postgresql is the state store for PostgreSQL: the drivers of components-contrib, with the rules for their keys.
package postgresql

import (
	"context"
	"errors"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/state"
	v1 "github.com/dapr/components-contrib/state/postgresql/v1"
	v2 "github.com/dapr/components-contrib/state/postgresql/v2"
	"github.com/dapr/kit/logger"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/hyperdapr/dapr/pkg/runtime/state/keyrule"
)

// driver is what both versions have.
type driver interface {
	state.Store
	state.TransactionalStore
	state.KeysLiker
	GetComponentMetadata() metadata.MetadataMap
	GetDB() *pgxpool.Pool
}

type store struct {
	driver
	scanOf func(state.Metadata) string
	scan   string // the query of Scan
}

// NewV1 returns a store for components of version v1. Call Init before other methods.
func NewV1(log logger.Logger) state.Store {
	d := v1.NewPostgreSQLStateStore(log)
	return struct {
		*store
		state.Querier
	}{&store{driver: d.(driver), scanOf: scanV1}, d.(state.Querier)}
}

// NewV2 returns a store for components of version v2. Call Init before other methods.
func NewV2(log logger.Logger) state.Store {
	return &store{driver: v2.NewPostgreSQLStateStore(log).(driver), scanOf: scanV2}
}

// CheckKey implements keyrule.Checker. Only the server can check the length, because it compresses keys.
func (store) CheckKey(key string) error {
	return keyrule.Rule{UTF8: true, Forbidden: "\x00"}.CheckKey(key)
}

// Set implements state.Store.
func (s store) Set(ctx context.Context, r *state.SetRequest) error {
	return explain(s.driver.Set(ctx, r), len(r.Key))
}

// BulkSet implements state.BulkStore.
func (s store) BulkSet(ctx context.Context, r []state.SetRequest, o state.BulkStoreOpts) error {
	return state.DoBulkSetDelete(ctx, r, s.Set, o)
}

// Multi implements state.TransactionalStore.
func (s store) Multi(ctx context.Context, r *state.TransactionalStateRequest) error {
	longest := 0
	for _, o := range r.Operations {
		longest = max(longest, len(o.GetKey()))
	}
	return explain(s.driver.Multi(ctx, r), longest)
}

// maxIndexed is the length of the longest key that always fits into the table's index, in bytes.
const maxIndexed = 2692

// explain returns the rule for keys if a write has failed because of its longest key, which has that many bytes.
func explain(err error, keyBytes int) error {
	const programLimitExceeded = "54000"
	var e *pgconn.PgError
	if keyBytes > maxIndexed && errors.As(err, &e) && e.Code == programLimitExceeded {
		return keyrule.Errorf("a key must have at most %d bytes with its prefix, after the server has compressed it", maxIndexed)
	}
	return err
}

// UniqueETags tells the building block that no ETag comes back: each is the ID of a transaction, or random.
func (store) UniqueETags() map[string]string { return nil }
