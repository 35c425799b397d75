// Package postgresql is the driver of configuration.postgresql. That of the component library
//
//   - ends subscriptions without a word when the server closes the connection;
//   - takes a connection for each subscription, so that a few of them block the reads;
//   - reports the old value of an item that was deleted;
//   - finds no items for a request with metadata;
//   - fails on a column or an entry of the metadata that is not text.
package postgresql

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	contrib "github.com/dapr/components-contrib/configuration"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"
	kit "github.com/dapr/kit/metadata"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/hyperdapr/dapr/pkg/blocks/configuration"
	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/client/pgpool"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
)

type store struct {
	driver.KeyRule

	log     logger.Logger
	pool    *pgpool.Pool
	table   string // quoted
	channel string
	// wasWritable says that a listener has had a session that may write. A read-only one then suggests a failover.
	wasWritable atomic.Bool
	// dropsNotifications is the result of the last probe.
	dropsNotifications atomic.Bool
	risks              *driverreport.RiskWatcher

	mu        sync.Mutex
	listeners map[string]*listener // by channel
}

type settings struct {
	pgpool.Settings `mapstructure:",squash"`

	Table       string        `mapstructure:"table"`
	Channel     string        `mapstructure:"notifyChannel" mapstructurealiases:"pgNotifyChannel"`
	MaxIdleTime time.Duration `mapstructure:"connMaxIdleTime"`
}

// New returns the driver.
func New(l logger.Logger) configuration.Driver {
	return &store{KeyRule: driver.KeyRule{UTF8: true, Forbidden: "\x00"}, log: l, listeners: make(map[string]*listener)}
}

// Init connects to the server.
func (d *store) Init(ctx context.Context, m contrib.Metadata) (err error) {
	var s settings
	if err := kit.DecodeMetadata(maps.Clone(m.Properties), &s); err != nil {
		return err
	}
	if s.Table == "" {
		return errors.New("the component has no table: set it to the name of the table with the items")
	}
	d.table = pgpool.Table(s.Table).Sanitize()
	d.channel = s.Channel
	s.ConnectionMaxIdleTime = cmp.Or(s.ConnectionMaxIdleTime, s.MaxIdleTime)
	if d.pool, err = pgpool.Open(ctx, d.log, s.Settings, m.Properties); err != nil {
		return err
	}
	d.risks = driverreport.WatchRisks(ctx, d.checkPooler)
	_, err = d.read(ctx, " LIMIT 0")
	return err
}

// GetComponentMetadata returns the names of the settings.
func (*store) GetComponentMetadata() (names metadata.MetadataMap) {
	_ = metadata.GetMetadataInfoFromStructType(reflect.TypeFor[settings](), &names, metadata.ConfigurationStoreType) // it is a struct
	return names
}

// MaxInFlight tells the sidecar how many calls to admit.
func (d *store) MaxInFlight() int { return d.pool.Size() }

// Close implements io.Closer.
func (d *store) Close() error {
	d.risks.Stop()
	if d.pool != nil {
		d.pool.Close()
	}
	return nil
}

// Get implements configuration.Driver.
func (d *store) Get(ctx context.Context, req *contrib.GetRequest) (*contrib.GetResponse, error) {
	var condition string
	var args []any
	if len(req.Keys) > 0 {
		condition, args = " WHERE key = ANY($1)", []any{req.Keys}
	}
	items, err := d.read(ctx, condition, args...)
	if err != nil {
		return nil, err
	}
	return &contrib.GetResponse{Items: items}, nil
}

// read returns the items in the rows that a condition selects. Of several rows with one key, it takes the highest version.
func (d *store) read(ctx context.Context, condition string, args ...any) (configuration.Items, error) {
	ctx, cancel := d.pool.Limit(ctx)
	defer cancel()
	// A column of any type has a text.
	rows, err := d.pool.Query(ctx, "SELECT * FROM "+d.table+condition, append([]any{pgx.QueryResultFormats{pgx.TextFormatCode}}, args...)...)
	if err != nil {
		return nil, fmt.Errorf("read the table %s: %w", d.table, err)
	}
	defer rows.Close()
	items := make(configuration.Items)
	var at []int
	for rows.Next() {
		if at == nil {
			if at, err = positions(rows.FieldDescriptions()); err != nil {
				return nil, fmt.Errorf("read the table %s: %w", d.table, err)
			}
		}
		row := rows.RawValues()
		key, item := string(row[at[0]]), &contrib.Item{Value: string(row[at[1]]), Version: string(row[at[2]])}
		if item.Metadata, err = decodeMetadata(row[at[3]]); err != nil {
			return nil, fmt.Errorf("the metadata of %s in the table %s must be a JSON object: %w", key, d.table, err)
		}
		if other := items[key]; other == nil || number(item.Version) > number(other.Version) {
			items[key] = item
		}
	}
	if err := rows.Err(); err != nil {
		return nil, fmt.Errorf("read the table %s: %w", d.table, err)
	}
	return items, nil
}

// positions returns where the key, the value, the version and the metadata are. Dapr goes by the order of four columns.
func positions(columns []pgconn.FieldDescription) (at []int, err error) {
	for _, name := range []string{"key", "value", "version", "metadata"} {
		at = append(at, slices.IndexFunc(columns, func(c pgconn.FieldDescription) bool { return c.Name == name }))
	}
	switch {
	case !slices.Contains(at, -1):
		return at, nil
	case len(columns) == len(at):
		return []int{0, 1, 2, 3}, nil
	}
	return nil, errors.New("it needs the columns key, value, version and metadata")
}

// decodeMetadata returns the entries of a JSON object. An entry that is not a string stays JSON.
func decodeMetadata(object []byte) (map[string]string, error) {
	if len(object) == 0 {
		return nil, nil
	}
	var entries map[string]json.RawMessage
	if err := json.Unmarshal(object, &entries); err != nil {
		return nil, err
	}
	texts := make(map[string]string, len(entries))
	for name, value := range entries {
		var text string
		if json.Unmarshal(value, &text) != nil {
			text = string(value)
		}
		texts[name] = text
	}
	return texts, nil
}

// number returns a version as a number, or -1.
func number(version string) int64 {
	n, err := strconv.ParseInt(version, 10, 64)
	if err != nil {
		return -1
	}
	return n
}
