// Package mysql is the state store for MySQL and MariaDB. It shares its tables with the driver of components-contrib, which
//
//   - takes keys that differ only in case, accents or trailing spaces for the same key;
//   - takes two round trips for each write of a bulk request or a transaction;
//   - fails a first-write if the key has an expired value, and any write after a deadlock;
//   - fails if the connection string has a database, or a slash in its password.
package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/mysql"
	"github.com/dapr/kit/logger"
	"github.com/dapr/kit/metadata"
	client "github.com/go-sql-driver/mysql"

	"github.com/hyperdapr/dapr/pkg/drivers/client/conns"
	"github.com/hyperdapr/dapr/pkg/drivers/client/mysqlpool"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
)

// Store is a MySQL state store.
type Store struct {
	// MySQL only names the features and the settings. It is not connected.
	*library.MySQL

	log       logger.Logger
	db        *sql.DB
	forTx     *sql.DB // for transactions of several statements; it can be db
	gate      *conns.Gate
	name      string // of the table
	table     string // the name in quotes
	id        column
	timeout   time.Duration
	maxPacket int // the server's max_allowed_packet at the start, in bytes
	cleaner   *sqlstate.Cleaner
	risks     *driverreport.RiskWatcher
}

type settings struct {
	ConnectionString, PemPath                string
	SchemaName, TableName, MetadataTableName string
	TimeoutInSeconds                         int
	CleanupInterval                          time.Duration
}

// New returns a store. Call Init before other methods.
func New(log logger.Logger) state.Store {
	s := &Store{MySQL: library.NewMySQLStateStore(log).(*library.MySQL), log: log}
	s.gate = mysqlpool.NewGate(log, s.reclaimIdle)
	return s
}

// Init connects to the server and creates missing tables.
func (s *Store) Init(ctx context.Context, md state.Metadata) error {
	var given settings
	if err := metadata.DecodeMetadata(maps.Clone(md.Properties), &given); err != nil {
		return err
	}
	s.timeout = 20 * time.Second
	if given.TimeoutInSeconds > 0 {
		s.timeout = time.Duration(min(given.TimeoutInSeconds, math.MaxInt32)) * time.Second
	}
	s.name = cmp.Or(given.TableName, "state")
	s.table = quote(s.name)
	if err := s.connect(ctx, given); err != nil {
		return err
	}
	notes := cmp.Or(given.MetadataTableName, "dapr_metadata")
	if err := s.migrate(ctx, notes); err != nil {
		return err
	}
	if err := s.distinguishKeys(ctx); err != nil {
		s.log.Warnf("table %s may treat keys that differ only in case, accents or trailing spaces as the same key. To fix this, change its column id to VARBINARY(1020): %v", s.name, err)
	}
	s.risks = driverreport.WatchRisks(ctx, s.checkDurability)
	interval, _ := md.GetProperty("cleanupInterval")
	s.cleaner = sqlstate.StartCleaner(ctx, s.log, s.cleanupTable(quote(notes)), sqlstate.CleanupInterval(interval, given.CleanupInterval))
	return nil
}

func (s *Store) connect(ctx context.Context, given settings) error {
	config, err := mysqlpool.Parse(s.log, "connectionString", given.ConnectionString, given.PemPath)
	if err != nil {
		return err
	}
	config.DBName = cmp.Or(given.SchemaName, config.DBName, "dapr_state_store")
	config.Params = s.sessionVariables(config.Params)
	if err := dryrun.Stop(ctx); err != nil {
		return err
	}
	if s.db, err = mysqlpool.Open(config); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	if err = s.db.PingContext(ctx); is(err, unknownDatabase) {
		err = createDatabase(ctx, config)
	}
	if err != nil {
		return err
	}
	if s.forTx, err = s.poolForTransactions(ctx, config); err != nil {
		return err
	}
	return s.db.QueryRowContext(ctx, "SELECT @@max_allowed_packet").Scan(&s.maxPacket)
}

var (
	// isOn and hasFixedOffset match the values of autocommit and time_zone with which the store works.
	isOn           = regexp.MustCompile(`(?i)^['"]?(1|on|true)['"]?$`)
	hasFixedOffset = regexp.MustCompile(`^['"][+-]\d`)
)

// sessionVariables returns the variables of the connection string, with those that the store adds. The server may have
// other defaults.
func (s *Store) sessionVariables(given map[string]string) map[string]string {
	all := map[string]string{
		"autocommit": "1", "time_zone": "'+00:00'",
		// Without strict mode, the server stores an expiry after 2038 as one in the past, and reports success.
		"sql_mode": "CONCAT(@@sql_mode, ',STRICT_TRANS_TABLES')",
	}
	for name, value := range given {
		switch name = strings.ToLower(name); { // the server ignores the case, and would get both spellings in any order
		case name == "autocommit" && !isOn.MatchString(value):
			s.log.Warnf("autocommit=%s in connectionString has no effect, because single writes would never be committed: remove it", value)
		case name == "time_zone" && !hasFixedOffset.MatchString(value):
			s.log.Warnf("time_zone=%s in connectionString has no effect, because a change to summer time would move expiries by an hour: "+
				"remove it, or write an offset such as '+01:00'", value)
		default:
			all[name] = value
		}
	}
	return all
}

// Ping returns an error unless the server responds.
func (s *Store) Ping(ctx context.Context) error {
	if s.forTx == nil {
		return sql.ErrConnDone
	}
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	return s.gate.Do(ctx, func() error { return s.db.PingContext(ctx) })
}

// PingWithContext is Ping.
func (s *Store) PingWithContext(ctx context.Context) error { return s.Ping(ctx) }

// Close closes the connections.
func (s *Store) Close() error {
	s.risks.Stop()
	s.cleaner.Stop()
	for _, db := range []*sql.DB{s.forTx, s.db} {
		if db != nil {
			_ = db.Close() // it fails only if an idle connection was already lost
		}
	}
	return nil
}

// ReportsConflicts tells the building block that each conflict is an ETagError.
func (*Store) ReportsConflicts() {}

// UniqueETags tells the building block that no ETag comes back: each is random.
func (*Store) UniqueETags() map[string]string { return nil }

func quote(name string) string { return "`" + strings.ReplaceAll(name, "`", "``") + "`" }

// repeat returns a list with n times the same SQL.
func repeat(sql string, n int) string { return strings.TrimSuffix(strings.Repeat(sql+",", n), ",") }

// Error numbers of MySQL.
const (
	unknownDatabase      = 1049
	duplicateColumn      = 1060
	duplicateKeyName     = 1061
	duplicateEntry       = 1062
	deadlock             = 1213
	mixedCollations      = 1267
	mixedCollationsOf3   = 1270
	mixedCollationsOfAll = 1271
	incorrectString      = 1366
	autoIncrementBusy    = 1467
	checkViolated        = 3819 // its SQLSTATE is the general HY000
	impossibleConversion = 3988
)

func is(err error, numbers ...uint16) bool {
	var e *client.MySQLError
	return errors.As(err, &e) && slices.Contains(numbers, e.Number)
}

// NeverThrottles tells the building block that the database has no rate limit.
func (*Store) NeverThrottles() {}
