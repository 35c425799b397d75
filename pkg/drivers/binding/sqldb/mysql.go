package sqldb

import (
	"context"
	"database/sql"
	"encoding/json"
	"maps"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"
	kit "github.com/dapr/kit/metadata"

	"github.com/hyperdapr/dapr/pkg/drivers/client/conns"
	"github.com/hyperdapr/dapr/pkg/drivers/client/mysqlpool"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
)

type mySQL struct {
	operations

	log     logger.Logger
	pool    *sql.DB
	gate    *conns.Gate
	maxOpen int
	maxIdle int
}

// mySQLConnections has the settings. With tags, the catalog would take them for settings of PostgreSQL too.
type mySQLConnections struct {
	URL             string
	PemPath         string
	MaxIdleConns    int
	MaxOpenConns    int
	ConnMaxLifetime time.Duration
	ConnMaxIdleTime time.Duration
}

// NewMySQL returns the driver of bindings.mysql. Call Init before other methods.
//
// Unlike the state store, the binding does not lower wait_timeout, because an app may hold a lock between its calls.
func NewMySQL(log logger.Logger) bindings.OutputBinding { return &mySQL{log: log} }

// Init implements bindings.OutputBinding.
func (m *mySQL) Init(ctx context.Context, md bindings.Metadata) error {
	var s mySQLConnections
	if err := kit.DecodeMetadata(maps.Clone(md.Properties), &s); err != nil {
		return err
	}
	config, err := mysqlpool.Parse(m.log, "url", s.URL, s.PemPath)
	if err != nil {
		return err
	}
	if !mysqlpool.Names(s.URL, "parseTime") {
		config.ParseTime = true
	}
	if err := dryrun.Stop(ctx); err != nil {
		return err
	}
	if m.pool, err = mysqlpool.Open(config); err != nil {
		return err
	}
	m.db = m
	m.gate = mysqlpool.NewGate(m.log, func() int { return m.pool.Stats().OpenConnections })
	m.maxOpen = s.MaxOpenConns
	m.maxIdle = s.MaxIdleConns
	if s.MaxIdleConns > 0 {
		m.pool.SetMaxIdleConns(s.MaxIdleConns)
	}
	m.pool.SetMaxOpenConns(s.MaxOpenConns)
	m.pool.SetConnMaxLifetime(s.ConnMaxLifetime)
	m.pool.SetConnMaxIdleTime(s.ConnMaxIdleTime)
	return m.pool.PingContext(ctx)
}

// GetComponentMetadata returns the names of the settings.
func (*mySQL) GetComponentMetadata() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[mySQLConnections](), &names, metadata.BindingType) // it is a struct
	return names
}

// MaxInFlight tells the sidecar how many calls to admit.
func (m *mySQL) MaxInFlight() int { return m.gate.Limit(m.maxOpen) }

func (m *mySQL) close() error {
	_ = m.pool.Close() // it fails only if an idle connection was already lost
	return nil
}

// leaveStaleServer makes the next statement connect again if the error calls for that.
func (m *mySQL) leaveStaleServer(err error) {
	if mysqlpool.Stale(err) {
		conns.DropIdle(m.pool, m.maxIdle)
	}
}

func (m *mySQL) exec(ctx context.Context, statement string, params []any) (int64, error) {
	var result sql.Result
	err := m.gate.Do(ctx, func() (err error) {
		result, err = m.pool.ExecContext(ctx, statement, mySQLParams(params)...)
		return err
	})
	if err != nil {
		m.leaveStaleServer(err)
		return 0, err
	}
	return result.RowsAffected()
}

func (m *mySQL) query(ctx context.Context, statement string, params []any) (array []byte, err error) {
	err = m.gate.Do(ctx, func() error {
		array, err = m.readRows(ctx, statement, params)
		return err
	})
	m.leaveStaleServer(err)
	return array, err
}

func (m *mySQL) readRows(ctx context.Context, statement string, params []any) (array []byte, err error) {
	rows, err := m.pool.QueryContext(ctx, statement, mySQLParams(params)...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	columns, err := rows.ColumnTypes()
	if err != nil {
		return nil, err
	}
	values, targets := make([]any, len(columns)), make([]any, len(columns))
	for i := range values {
		targets[i] = &values[i]
	}
	for rows.Next() {
		if err := rows.Scan(targets...); err != nil {
			return nil, err
		}
		if array, err = appendRow(array, mySQLRow(columns, values)); err != nil {
			return nil, err
		}
	}
	for rows.NextResultSet() {
		// A procedure can fail after its first result.
	}
	if array == nil {
		return []byte("null"), rows.Err() // as in Dapr
	}
	return append(array, ']'), rows.Err()
}

func mySQLParams(params []any) []any {
	for i, param := range params {
		switch param := param.(type) {
		case json.Number:
			params[i] = mySQLNumber(string(plainInteger(param)))
		case map[string]any, []any:
			params[i] = jsonText(param)
		}
	}
	return params
}

// mySQLNumber returns a number in a type that keeps all its digits.
func mySQLNumber(text string) any {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return n
	}
	if n, err := strconv.ParseUint(text, 10, 64); err == nil {
		return n
	}
	if n, err := strconv.ParseFloat(text, 64); err == nil && significantDigits(strconv.FormatFloat(n, 'e', -1, 64)) == significantDigits(text) {
		return n
	}
	return text
}

// significantDigits returns the digits of a number without the zeros around them: 11 for both 1.10 and -1.1e-7.
func significantDigits(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}

// mySQLRow returns a row by the names of its columns. As in Dapr, a DECIMAL is a string, and a NULL is left out unless
// its column is binary, is JSON, or has no type that the client knows.
func mySQLRow(columns []*sql.ColumnType, values []any) map[string]any {
	row := make(map[string]any, len(columns))
	for i, column := range columns {
		typ := column.DatabaseTypeName()
		raw, isRaw := values[i].([]byte)
		switch {
		case typ == "JSON":
			row[column.Name()] = json.RawMessage(raw)
		case column.ScanType() == reflect.TypeFor[[]byte](), column.ScanType() == reflect.TypeFor[*any]():
			row[column.Name()] = values[i]
		case isRaw && strings.HasSuffix(typ, "INT"): // the client returns the text of a number over 63 bits
			row[column.Name()] = json.Number(raw)
		case isRaw:
			row[column.Name()] = string(raw)
		case values[i] != nil:
			row[column.Name()] = values[i]
		}
	}
	return row
}
