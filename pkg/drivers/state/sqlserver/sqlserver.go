// Package sqlserver is the state store for SQL Server. It uses the drivers of components-contrib and fixes five bugs:
//
//   - The server cut off a long key, so that the write changed another key.
//   - Version v1 changed binary values.
//   - A first-write with an old etag failed with an error that was no conflict.
//   - Two first-writes of a key at the same moment could both succeed.
//   - An expiry was off by the offset of the server's time zone.
//
// It lists keys itself, because the KeysLike of v1 skips a key after each page, and v2 has none.
package sqlserver

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode/utf16"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/state"
	v1 "github.com/dapr/components-contrib/state/sqlserver"
	v2 "github.com/dapr/components-contrib/state/sqlserver/v2"
	"github.com/dapr/kit/logger"
	kitmetadata "github.com/dapr/kit/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

// maxInFlight bounds the driver's pool, which opens a connection for each call. It is the default pool size of ADO.NET.
const maxInFlight = 100

// libraryStore is what both versions have.
type libraryStore interface {
	state.Store
	state.TransactionalStore
	GetComponentMetadata() metadata.MetadataMap
	GetCleanupInterval() *time.Duration
}

var versions = []unexported.Owner{unexported.MadeBy(v1.New), unexported.MadeBy(v2.New)}

type store struct {
	libraryStore

	log         logger.Logger
	writes      *sql.DB // the pool of the driver
	locks       *sql.DB
	cleaner     *sqlstate.Cleaner
	table       string // quoted, with its schema
	ignoresCase func() bool
	onlyText    bool // the table has no column for binary values
	settings    struct {
		KeyType           string
		KeyLength         int
		IndexedProperties string
	}
}

// NewV1 returns a store for components of version v1. Call Init before other methods.
func NewV1(log logger.Logger) state.Store {
	return &store{libraryStore: v1.New(log).(libraryStore), log: log, onlyText: true}
}

// NewV2 returns a store for components of version v2. Call Init before other methods.
func NewV2(log logger.Logger) state.Store {
	return &store{libraryStore: v2.New(log).(libraryStore), log: log}
}

// Init implements state.Store.
func (s *store) Init(ctx context.Context, md state.Metadata) (err error) {
	s.settings.KeyLength = 200 // the default of the driver
	if err := kitmetadata.DecodeMetadata(md.Properties, &s.settings); err != nil {
		return err
	}
	if err := s.libraryStore.Init(ctx, md); err != nil {
		return err
	}
	s.writes = poolOf(s.libraryStore)
	s.table = tableOf(s.libraryStore, tableField)
	s.ignoresCase = sync.OnceValue(s.readIgnoresCase)
	if s.locks, err = connect(md.Properties); err != nil {
		return err
	}
	return s.startCleanup(ctx)
}

// MaxInFlight tells the sidecar how many calls to admit.
func (*store) MaxInFlight() int { return maxInFlight }

// Close closes the connections.
func (s *store) Close() error {
	s.cleaner.Stop()
	err := s.libraryStore.Close()
	if s.locks != nil {
		err = errors.Join(err, s.locks.Close())
	}
	return err
}

func (s *store) hasTextKeys() bool {
	return s.settings.KeyType == "" || s.settings.KeyType == string(v1.StringKeyType)
}

// CheckKey implements driver.KeyChecker.
func (s *store) CheckKey(key string) error {
	if !s.hasTextKeys() {
		return nil // the server refuses what is no number or no UUID
	}
	if n := len(utf16.Encode([]rune(key))); n > s.settings.KeyLength {
		return driver.KeyErrorf("a key must have at most %d characters of UTF-16 with its prefix (metadata keyLength), and this one has %d", s.settings.KeyLength, n)
	}
	if strings.HasSuffix(key, " ") {
		return driver.KeyErrorf("a key must not end with a space, which the server ignores: leave it out, also for a stored value")
	}
	return driver.KeyRule{UTF8: true, Forbidden: "\x00"}.CheckKey(key)
}

// readsInBulk reports whether the driver's BulkGet works. It compares a UUID's bytes with the requested text, and then
// reports the key as missing.
func (s *store) readsInBulk() bool {
	return !s.onlyText && s.settings.KeyType != string(v1.UUIDKeyType)
}

// BatchLimits implements driver.BatchLimiter. Each write is a call of a stored procedure, and needs a connection.
func (s *store) BatchLimits() driver.BatchLimits {
	limits := driver.BatchLimits{Writes: 1, Parallel: 10}
	if !s.readsInBulk() {
		limits.Reads = 1
	}
	return limits
}

// Get implements state.Store.
func (s *store) Get(ctx context.Context, r *state.GetRequest) (*state.GetResponse, error) {
	response, err := s.libraryStore.Get(ctx, r)
	if s.onlyText {
		response, err = driver.DecodeText(response, err)
	}
	if err != nil {
		return nil, err
	}
	return response, s.expiryCorrector(ctx, r)(response.Metadata)
}

// BulkGet implements state.BulkStore.
func (s *store) BulkGet(ctx context.Context, r []state.GetRequest, o state.BulkGetOpts) ([]state.BulkGetResponse, error) {
	if !s.readsInBulk() {
		return state.DoBulkGet(ctx, r, o, s.Get)
	}
	responses, err := s.libraryStore.BulkGet(ctx, r, o)
	if err != nil || len(r) == 0 {
		return responses, err
	}
	correct := s.expiryCorrector(ctx, &r[0])
	for i := range responses {
		if err := correct(responses[i].Metadata); err != nil {
			return nil, err
		}
		// The driver does not say which column has the value, and an index sees only that for JSON.
		if s.settings.IndexedProperties != "" && json.Valid(responses[i].Data) {
			responses[i].ContentType = new(driver.JSONType)
		}
	}
	return responses, nil
}

// Set implements state.Store.
func (s *store) Set(ctx context.Context, r *state.SetRequest) error {
	return s.leaveReplica(s.withLocks(ctx, func() error { return s.libraryStore.Set(ctx, s.prepare(*r)) }, *r))
}

// Delete implements state.Store.
func (s *store) Delete(ctx context.Context, r *state.DeleteRequest) error {
	return s.leaveReplica(s.libraryStore.Delete(ctx, r))
}

// BulkDelete implements state.BulkStore.
func (s *store) BulkDelete(ctx context.Context, r []state.DeleteRequest, o state.BulkStoreOpts) error {
	return state.DoBulkSetDelete(ctx, r, s.Delete, o)
}

// BulkSet implements state.BulkStore.
func (s *store) BulkSet(ctx context.Context, r []state.SetRequest, o state.BulkStoreOpts) error {
	return state.DoBulkSetDelete(ctx, r, s.Set, o)
}

// Multi implements state.TransactionalStore.
func (s *store) Multi(ctx context.Context, r *state.TransactionalStateRequest) error {
	operations := slices.Clone(r.Operations)
	for i, o := range operations {
		if set, ok := o.(state.SetRequest); ok {
			operations[i] = *s.prepare(set)
		}
	}
	return s.leaveReplica(s.withLocks(ctx, func() error {
		return s.libraryStore.Multi(ctx, &state.TransactionalStateRequest{Operations: operations, Metadata: r.Metadata})
	}, operations...))
}

// prepare returns the request for the driver.
func (s *store) prepare(r state.SetRequest) *state.SetRequest {
	if r.HasETag() {
		r.Options.Concurrency = "" // the stored procedure checks the etag anyway, and then throws no error
	}
	if s.onlyText {
		return driver.EncodeText(r)
	}
	return &r
}
