// Package sqlite is the state store for SQLite. It uses the driver of
// components-contrib and adds a queue for writes.
//
// SQLite allows only one writer at a time. Others sleep and retry, and can fail with
// "database is locked". With the queue, the calls of one sidecar wait for their turn
// instead. Only other processes that use the same file can still cause retries.
package sqlite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/dapr/components-contrib/state"
	driver "github.com/dapr/components-contrib/state/sqlite"
	"github.com/dapr/kit/logger"
)

// Store is a SQLite state store.
type Store struct {
	*driver.SQLiteStore
	writer chan struct{} // full during a write
	table  string
}

// New returns a store. Call Init before other methods.
func New(log logger.Logger) state.Store {
	return &Store{
		SQLiteStore: driver.NewSQLiteStateStore(log).(*driver.SQLiteStore),
		writer:      make(chan struct{}, 1),
	}
}

// Init opens the database file. It creates the file if it does not exist.
func (s *Store) Init(ctx context.Context, md state.Metadata) error {
	table, _ := md.GetProperty("tableName")
	s.table = cmp.Or(table, "state")
	// If the context ends during its migration, the driver cannot roll back, and keeps the file locked. It has
	// time limits of its own.
	err := s.SQLiteStore.Init(context.WithoutCancel(ctx), md)
	if err == nil {
		return nil
	}
	// If the folder does not exist, SQLite only says "out of memory".
	if folder := folder(md); folder != "" {
		if _, statErr := os.Stat(folder); errors.Is(statErr, fs.ErrNotExist) {
			return fmt.Errorf("the folder %s of metadata connectionString does not exist: create it: %w", folder, err)
		}
	}
	return err
}

// folder returns the folder of the database file. It returns "" if there is no file, or
// if connectionString has a form that folder cannot read.
func folder(md state.Metadata) string {
	name, _ := md.GetProperty("connectionString", "url")
	name, _, _ = strings.Cut(strings.TrimPrefix(name, "file:"), "?")
	name, err := url.PathUnescape(name)
	if err != nil || name == "" || strings.HasPrefix(name, ":memory:") || strings.HasPrefix(name, "//") {
		return ""
	}
	return filepath.Dir(name)
}

// Set implements state.Store.
func (s *Store) Set(ctx context.Context, r *state.SetRequest) error {
	return s.write(ctx, func() error { return s.SQLiteStore.Set(ctx, r) })
}

// Delete implements state.Store.
func (s *Store) Delete(ctx context.Context, r *state.DeleteRequest) error {
	return s.write(ctx, func() error { return s.SQLiteStore.Delete(ctx, r) })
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
	return s.write(ctx, func() error { return s.SQLiteStore.Multi(ctx, r) })
}

// write calls f when all earlier writes have ended.
func (s *Store) write(ctx context.Context, f func() error) error {
	select {
	case s.writer <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-s.writer }()
	return f()
}

// UniqueETags tells the building block that no ETag comes back: each is random.
func (*Store) UniqueETags() map[string]string { return nil }
