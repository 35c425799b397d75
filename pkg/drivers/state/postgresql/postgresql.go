// Package postgresql is the state store for PostgreSQL and CockroachDB. It shares its tables with the drivers of
// components-contrib, which
//
//   - take a round trip for each write of a bulk request or a transaction;
//   - create and clean only the first table in a database, in version v1;
//   - query the values of all apps, compare numbers as text, and paste the names of fields into the SQL;
//   - give every overwritten value in CockroachDB the etag 2, so that an old etag can still match.
package postgresql

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/state"
	"github.com/dapr/kit/logger"
	kit "github.com/dapr/kit/metadata"
	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/client/pgpool"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
)

type store struct {
	sqlstate.Sharer
	driver.KeyRule // only the server can check the length, because it compresses keys

	log    logger.Logger
	layout *layout

	pool      *pgpool.Pool
	name      pgx.Identifier
	table     string // the name in quotes
	metadata  string // the table with notes about other tables, in quotes
	sql       statements
	cleaner   *sqlstate.Cleaner
	instances instances
}

var _ admission.Adaptive = (*store)(nil)

// neverRepeating is embedded by the stores whose etag is the ID of a transaction, or random.
type neverRepeating struct{}

// UniqueETags tells the building block that no ETag comes back.
func (neverRepeating) UniqueETags() map[string]string { return nil }

type (
	storeV1 struct {
		jsonStore
		neverRepeating
	}
	storeV2 struct {
		*store
		neverRepeating
	}
)

// NewV1 returns a store for state.postgresql of version v1. Call Init before other methods.
func NewV1(log logger.Logger) state.Store { return storeV1{jsonStore: jsonStore{newStore(log, &v1)}} }

// NewV2 returns a store for state.postgresql of version v2. Call Init before other methods.
func NewV2(log logger.Logger) state.Store { return storeV2{store: newStore(log, &v2)} }

// NewCockroachDB returns a store for state.cockroachdb. Call Init before other methods.
func NewCockroachDB(log logger.Logger) state.Store { return jsonStore{newStore(log, &cockroachDB)} }

func newStore(log logger.Logger, l *layout) *store {
	s := &store{KeyRule: driver.KeyRule{UTF8: true, Forbidden: "\x00"}, log: log, layout: l}
	s.Writer = sqlstate.Writer{Table: s}
	s.Server = server{s}
	s.FencedOnly = l == &cockroachDB // unrelated keys are in different ranges, which makes a transaction slower
	return s
}

// server implements sqlstate.Server.
type server struct{ *store }

func (s server) Connections() int { return s.pool.Size() }

func (s server) Limit(ctx context.Context) (context.Context, context.CancelFunc) {
	return s.pool.Limit(ctx)
}

type settings struct {
	pgpool.Settings `mapstructure:",squash"`

	MetadataTableName string        `mapstructure:"metadataTableName"`
	CleanupInterval   time.Duration `mapstructure:"cleanupInterval" mapstructurealiases:"cleanupIntervalInSeconds"`
}

// GetComponentMetadata returns the names of the settings.
func (s *store) GetComponentMetadata() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[settings](), &names, metadata.StateStoreType) // it is a struct
	names[s.layout.tableSetting] = metadata.MetadataField{Type: "string"}
	return names
}

// Features implements state.Store.
func (*store) Features() []state.Feature {
	return []state.Feature{state.FeatureETag, state.FeatureTransactional, state.FeatureTTL, state.FeatureKeysLike}
}

// Init connects to the server, and creates what is missing of the tables.
func (s *store) Init(ctx context.Context, md state.Metadata) (err error) {
	var given settings
	if err := kit.DecodeMetadata(maps.Clone(md.Properties), &given); err != nil {
		return err
	}
	if s.layout == &cockroachDB { // it has no such logins
		given.UseAzureAD = false
		given.UseAWSIAM = false
	}
	named, _ := md.GetProperty(s.layout.tableSetting)
	name, level := s.layout.names(named)
	s.name = pgpool.Table(name)
	s.table = s.name.Sanitize()
	s.metadata = pgpool.Table(cmp.Or(given.MetadataTableName, "dapr_metadata")).Sanitize()
	s.sql = s.layout.statements(s.table)
	if s.pool, err = pgpool.Open(ctx, s.log, given.Settings, md.Properties); err != nil {
		return err
	}
	if err := s.migrate(ctx, level); err != nil {
		return err
	}
	if s.layout != &cockroachDB { // it accepts these settings, and ignores them
		s.pool.WarnOfLoss(ctx, s.table)
	}
	interval, _ := md.GetProperty("cleanupInterval", "cleanupIntervalInSeconds")
	s.cleaner = sqlstate.StartCleaner(ctx, s.log, s.cleanupTable(), sqlstate.CleanupInterval(interval, given.CleanupInterval))
	return nil
}

// Close implements io.Closer.
func (s *store) Close() error {
	s.cleaner.Stop()
	if s.pool != nil {
		s.pool.Close()
	}
	return nil
}

// NeverThrottles tells the building block that the database has no rate limit.
func (*store) NeverThrottles() {}
