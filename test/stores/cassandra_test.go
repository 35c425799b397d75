package stores

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode/utf8"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/dapr/kit/logger"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/components"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/state"
	driver "github.com/hyperdapr/dapr/pkg/runtime/state/cassandra"
	"github.com/hyperdapr/dapr/pkg/runtime/state/keyrule"
	"github.com/hyperdapr/dapr/pkg/runtime/state/statetest"
)

type cassandraDriver interface {
	contrib.BaseStore
	keyrule.Checker
}

// patientCassandra is the driver without the time limit of its client, which is 600 ms and has no setting.
type patientCassandra struct {
	cassandraDriver
	contrib.BulkStore
}

func init() {
	state.Drivers.Register("state.cassandra.patient", components.Library(func(log logger.Logger) contrib.Store {
		p := &patientCassandra{cassandraDriver: driver.New(log).(cassandraDriver)}
		p.BulkStore = contrib.NewDefaultBulkStore(p)
		return p
	}))
}

// cassandraTimeOut matches the client's time-outs, and its errors until it has connected again after one.
var cassandraTimeOut = regexp.MustCompile(`timeout|no hosts available|no connections`)

func outlastTimeOuts(ctx context.Context, call func(context.Context) error) error {
	return resiliency.Do(ctx, resiliency.Policy{
		MaxRetries: 100, Wait: resiliency.Constant(100 * time.Millisecond),
		Retryable: func(err error) bool { return cassandraTimeOut.MatchString(err.Error()) },
	}, call)
}

func (p *patientCassandra) Init(ctx context.Context, m contrib.Metadata) error {
	return outlastTimeOuts(ctx, func(ctx context.Context) error { return p.cassandraDriver.Init(ctx, m) })
}

func (p *patientCassandra) Get(ctx context.Context, r *contrib.GetRequest) (got *contrib.GetResponse, err error) {
	err = outlastTimeOuts(ctx, func(ctx context.Context) (err error) {
		got, err = p.cassandraDriver.Get(ctx, r)
		return err
	})
	return got, err
}

func (p *patientCassandra) Set(ctx context.Context, r *contrib.SetRequest) error {
	return outlastTimeOuts(ctx, func(ctx context.Context) error { return p.cassandraDriver.Set(ctx, r) })
}

func (p *patientCassandra) Delete(ctx context.Context, r *contrib.DeleteRequest) error {
	return outlastTimeOuts(ctx, func(ctx context.Context) error { return p.cassandraDriver.Delete(ctx, r) })
}

func TestCassandraOnMock(t *testing.T) {
	t.Parallel()
	host, port, err := net.SplitHostPort(serveTCP(t, new(cassandra).serve))
	require.NoError(t, err)
	s := spec("state.cassandra.patient", "v1", map[string]string{"hosts": host, "port": port})
	statetest.Run(t, s, statetest.ETags, statetest.Transactions, statetest.KeyLists)
	statetest.RunDurable(t, s)
}

// serveTCP calls serve for each connection until the test ends. It returns the address.
func serveTCP(t *testing.T, serve func(net.Conn)) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go func() {
				defer conn.Close()
				serve(conn)
			}()
		}
	}()
	return listener.Addr().String()
}

// cassandra is a mock that speaks version 4 of Cassandra's protocol, and knows the statements of the driver.
type cassandra struct {
	rows sync.Map // of cassandraRow, by key
}

type cassandraRow struct {
	value   []byte
	expires time.Time
}

// The protocol's numbers for messages, kinds of results and types of columns.
const (
	cqlError, cqlReady, cqlOptions, cqlSupported, cqlQuery, cqlResult, cqlPrepare, cqlExecute = 0, 2, 5, 6, 7, 8, 9, 10
	cqlVoid, cqlRows, cqlPrepared                                                             = 1, 2, 4
	cqlBlob, cqlInt, cqlTimestamp, cqlText                                                    = 3, 9, 11, 13
)

type cqlColumn struct {
	name string
	kind uint16
}

var selected = []cqlColumn{{"value", cqlBlob}, {"ttl", cqlInt}, {"now", cqlTimestamp}}

// cql encodes values as the protocol does.
func cql(values ...any) (b []byte) {
	for _, v := range values {
		switch v := v.(type) {
		case int:
			b = binary.BigEndian.AppendUint32(b, uint32(v))
		case uint16:
			b = binary.BigEndian.AppendUint16(b, v)
		case string:
			b = slices.Concat(b, cql(uint16(len(v))), []byte(v))
		case []byte:
			b = slices.Concat(b, cql(len(v)), v)
		case []cqlColumn:
			for _, c := range v {
				b = append(b, cql("keyspace", "table", c.name, c.kind)...)
			}
		}
	}
	return b
}

func (c *cassandra) serve(conn net.Conn) {
	header := make([]byte, 9) // version, flags, stream (2), message, length (4)
	for {
		if _, err := io.ReadFull(conn, header); err != nil {
			return
		}
		body := make([]byte, binary.BigEndian.Uint32(header[5:]))
		if _, err := io.ReadFull(conn, body); err != nil {
			return
		}
		message, answer := c.answer(header[4], body)
		conn.Write(append([]byte{0x84, 0, header[2], header[3], message}, cql(answer)...))
	}
}

func (c *cassandra) answer(message byte, body []byte) (byte, []byte) {
	switch message {
	case cqlOptions:
		return cqlSupported, cql(uint16(0))
	case cqlQuery:
		if bytes.Contains(body, []byte("system.local")) {
			columns := []cqlColumn{{"release_version", cqlText}, {"rpc_address", cqlText}, {"partitioner", cqlText}}
			return cqlResult, cql(cqlRows, 0, len(columns), columns, 1, []byte("3.11.0"), []byte("127.0.0.1"), []byte("Murmur3Partitioner"))
		}
		return cqlResult, cql(cqlVoid)
	case cqlPrepare:
		statement := string(body[4:]) // also its ID
		parameters := []cqlColumn{{"key", cqlText}, {"value", cqlBlob}, {"ttl", cqlInt}}[:strings.Count(statement, "?")]
		return cqlResult, cql(cqlPrepared, statement, 0, len(parameters), 0, parameters, 0, len(selected), selected)
	case cqlExecute:
		r := bytes.NewBuffer(body)
		statement := string(r.Next(int(binary.BigEndian.Uint16(r.Next(2)))))
		r.Next(3) // consistency and flags
		values := make([][]byte, binary.BigEndian.Uint16(r.Next(2)))
		for i := range values {
			values[i] = r.Next(max(0, int(int32(binary.BigEndian.Uint32(r.Next(4))))))
		}
		return c.execute(statement, values)
	}
	return cqlReady, nil
}

func (c *cassandra) execute(statement string, values [][]byte) (byte, []byte) {
	const invalid = 0x2200
	key := string(values[0])
	switch {
	case len(key) > 65535 || !utf8.ValidString(key):
		return cqlError, cql(invalid, "invalid key")
	case strings.HasPrefix(statement, "DELETE FROM dapr.items "):
		c.rows.Delete(key)
	case strings.HasPrefix(statement, "INSERT INTO dapr.items "):
		row := cassandraRow{value: values[1]}
		if len(values) > 2 {
			seconds := int32(binary.BigEndian.Uint32(values[2]))
			if seconds < 0 {
				return cqlError, cql(invalid, "negative time to live")
			}
			row.expires = time.Now().Add(time.Duration(seconds) * time.Second)
		}
		c.rows.Store(key, row)
	default:
		answer := cql(cqlRows, 0, len(selected), selected)
		stored, _ := c.rows.Load(key)
		row, found := stored.(cassandraRow)
		left := max(0, time.Until(row.expires))
		if !found || left == 0 && !row.expires.IsZero() {
			return cqlResult, append(answer, cql(0)...)
		}
		now := binary.BigEndian.AppendUint64(nil, uint64(time.Now().UnixMilli()))
		return cqlResult, append(answer, cql(1, row.value, cql(int(left.Seconds())), now)...)
	}
	return cqlResult, cql(cqlVoid)
}
