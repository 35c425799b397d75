package stores

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"unicode/utf16"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// The mock executes no SQL. This test checks what the server gets.
//
// Settings of state.sqlserver: keyLength, keyType.
func TestSQLServerOnMock(t *testing.T) {
	t.Parallel()
	for version, sentForBinary := range map[string][]byte{"v1": wide("dapr-base64-v1:AP/+/Q=="), "v2": []byte("\x00\xff\xfe\xfd")} {
		t.Run(version, func(t *testing.T) {
			mock := new(sqlServer)
			s := spec("state.sqlserver", version, map[string]string{
				"connectionString": "sqlserver://user:password@" + serveTCP(t, mock.serve) + "?database=state&encrypt=disable", "cleanupInterval": "0",
			})
			c := newClient(t, s)
			sends := func(r state.SaveRequest, want []byte) {
				t.Helper()
				for _, write := range []func() error{
					func() error { return c.save(r) }, func() error { return c.save(r, r) }, func() error { return c.transact(upsertOf(r, r.Condition)) },
				} {
					mock.take()
					require.NoError(t, write())
					call := mock.take()
					require.True(t, bytes.Contains(call, wide("app||"+r.Key)) && bytes.Contains(call, want), "%q", call)
				}
			}
			firstWrite := func(flag byte) []byte { return append(wide("@FirstWrite"), 0, 0x26, 8, 8, flag) } // an integer of 8 bytes

			sends(jsonValue("it's", `{"é":[1,"🚀"]}`), wide(`{"é":[1,"🚀"]}`))
			sends(bytesValue("k", "\x00\xff\xfe\xfd"), sentForBinary)
			r := jsonValue(strings.Repeat("k", 195), `1`)
			r.Concurrency = "first-write"
			sends(r, firstWrite(1))
			r.ETag = "00000000000007d1"
			sends(r, firstWrite(0))

			wantRule(t, c.save(jsonValue(r.Key+"k", `1`)), "at most 200 characters")
			wantRule(t, c.save(jsonValue(strings.Repeat("🚀", 98), `1`)), "at most 200 characters")
			wantRule(t, c.save(jsonValue("k ", `1`)), "must not end with a space")
			require.Empty(t, mock.take())
			require.NoError(t, newClient(t, with(s, "keyLength", "201")).save(jsonValue(r.Key+"k", `1`)))
			require.NoError(t, newClient(t, with(s, "keyType", "uuid")).save(jsonValue(r.Key+"k", `1`)), "only the server checks such a key")
		})
	}
}

// The mock grants each lock at once. This test checks that a first-write is sent while its sidecar has the lock.
func TestSQLServerLocksTheKeysOfFirstWrites(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"v1", "v2"} {
		mock := new(sqlServer)
		c := newClient(t, spec("state.sqlserver", version, map[string]string{
			"connectionString": "sqlserver://user:password@" + serveTCP(t, mock.serve) + "?database=state&encrypt=disable", "cleanupInterval": "0",
		}))
		first := func(key string) state.SaveRequest {
			r := jsonValue(key, `1`)
			r.Concurrency = "first-write"
			return r
		}
		b, a, plain, tagged := first("B"), first("a"), jsonValue("c", `1`), first("d")
		tagged.ETag = "00000000000007d1"

		mock.takeSteps() // the stored procedure
		require.NoError(t, c.save(plain, tagged))
		require.Equal(t, []string{"write", "write"}, mock.takeSteps())
		require.NoError(t, c.save(b))
		require.Equal(t, []string{"lock b", "write", "unlock"}, mock.takeSteps())
		require.NoError(t, c.transact(upsertOf(b, b.Condition), upsertOf(plain, plain.Condition), upsertOf(a, a.Condition)))
		require.Equal(t, []string{"lock a", "lock b", "write", "write", "write", "unlock"}, mock.takeSteps())
		require.ErrorContains(t, c.save(first("z")), "lock the key of a first-write")
		require.Equal(t, []string{"lock z", "unlock"}, mock.takeSteps())
	}
}

func TestSQLServerListsKeys(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"v1", "v2"} {
		mock := new(sqlServer)
		c := newClient(t, spec("state.sqlserver", version, map[string]string{
			"connectionString": "sqlserver://user:password@" + serveTCP(t, mock.serve) + "?database=state&encrypt=disable", "cleanupInterval": "0",
			"schema": "shop", "tableName": "carts",
		}))
		require.Equal(t, []string{"a", "b", "c"}, c.keys(""))
		require.True(t, bytes.Contains(mock.take(), wide("app||b")), "the second page begins after the first")
		require.Empty(t, c.keys(`'[%_\`))
		sent := mock.take()
		for _, want := range []string{
			`app||'\[\%\_\\%`,
			`FROM [shop].[carts] WHERE ([ExpireDate] IS NULL OR [ExpireDate] > GETDATE()) AND [Key] LIKE @pattern ESCAPE '\' AND [Key] > @after ORDER BY [Key]`,
		} {
			require.True(t, bytes.Contains(sent, wide(want)), want)
		}
	}
}

// The mock is five hours west of UTC, and its value expires at midnight.
func TestSQLServerReportsExpiriesInUTC(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"v1", "v2"} {
		c := newClient(t, spec("state.sqlserver", version, map[string]string{
			"connectionString": "sqlserver://user:password@" + serveTCP(t, new(sqlServer).serve) + "?database=state&encrypt=disable", "cleanupInterval": "0",
		}))
		item, err := c.Get(t.Context(), "statestore", state.GetRequest{Key: "expiring", Metadata: asCommand})
		require.NoError(t, err)
		require.Equal(t, "2079-06-07T05:00:00Z", item.Metadata["ttlExpireTime"], version)
		items, err := c.BulkGet(t.Context(), "statestore", []string{"expiring", "other"}, 0, asCommand)
		require.NoError(t, err)
		require.Equal(t, item.Metadata, items[0].Metadata, version)
	}
}

// expiringRow returns a result in TDS with the columns that a read of the key "expiring" selects.
func expiringRow(query []byte) []byte {
	texts := []string{"1", "etag"}
	switch {
	case bytes.Contains(query, wide("SELECT [Key]")):
		texts = []string{"app||expiring", "1", "", "false", "etag"}
	case bytes.Contains(query, wide("[BinaryData]")):
		texts = []string{"1", "", "false", "etag"}
	}
	columns, row := []byte{0x81, byte(len(texts) + 1), 0}, []byte{0xd1}
	for _, text := range texts {
		columns = append(columns, textRows()[3:]...)
		row = slices.Concat(row, []byte{byte(len(wide(text))), 0}, wide(text))
	}
	datetimeColumn, day65536 := []byte{0, 0, 0, 0, 0, 0, 0x3d, 0}, []byte{0, 0, 1, 0, 0, 0, 0, 0} // since 1900
	return slices.Concat(columns, datetimeColumn, row, day65536)
}

// textRows returns a result in TDS with one column of the type NVARCHAR(4000).
func textRows(texts ...string) []byte {
	result := []byte{0x81, 1, 0, 0, 0, 0, 0, 0, 0, 0xe7, 0x40, 0x1f, 0, 0, 0, 0, 0, 0}
	for _, text := range texts {
		result = slices.Concat(result, []byte{0xd1, byte(len(wide(text))), 0}, wide(text))
	}
	return result
}

// wide returns the text in UTF-16, as SQL Server gets it.
func wide(text string) []byte {
	b, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune(text)))
	return b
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

// sqlServer is a mock that speaks TDS, the protocol of SQL Server. It answers that each request has changed one row,
// but refuses the lock of the key z. It lists the keys a, b and c.
type sqlServer struct {
	mu       sync.Mutex
	received []byte
	steps    []string
	readOnly atomic.Bool // it refuses writes, as a secondary does
}

// takeSteps returns the locks, writes and rollbacks since its last call. It knows keys of one letter.
func (s *sqlServer) takeSteps() (steps []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	steps, s.steps = s.steps, nil
	return steps
}

// record notes a packet, and returns its step or "".
func (s *sqlServer) record(message byte, body []byte) (step string) {
	const transaction, rollback, afterHeaders = 14, 8, 22
	switch _, key, locks := bytes.Cut(body, wide("dapr:app||")); {
	case locks && bytes.Contains(body, wide("sp_getapplock")):
		step = "lock " + string(key[:1])
	case bytes.Contains(body, wide("@FirstWrite")):
		step = "write"
	case message == transaction && body[afterHeaders] == rollback:
		step = "unlock"
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.received = append(s.received, body...)
	if step != "" {
		s.steps = append(s.steps, step)
	}
	return step
}

// take returns the requests since its last call.
func (s *sqlServer) take() (received []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	received, s.received = s.received, nil
	return received
}

func (s *sqlServer) serve(conn net.Conn) {
	const prelogin, login, reply, lastPacket = 18, 16, 4, 1
	var (
		noEncryption = []byte{1, 0, 6, 0, 1, 0xff, 2}
		loginAck     = []byte{0xad, 10, 0, 1, 0x74, 0, 0, 4, 0, 16, 0, 0, 0}
		doneError    = []byte{0xfd, 0x02, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0}
		error3906    = []byte{0xaa, 14, 0, 0x42, 0x0f, 0, 0, 1, 16, 0, 0, 0, 0, 1, 0, 0, 0}
		doneOneRow   = []byte{0xfd, 0x10, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0}
	)
	header := make([]byte, 8) // message, status, length (2), and four other bytes
	for {
		if _, err := io.ReadFull(conn, header); err != nil {
			return
		}
		body := make([]byte, int(binary.BigEndian.Uint16(header[2:]))-len(header))
		if _, err := io.ReadFull(conn, body); err != nil {
			return
		}
		response := doneOneRow
		switch step := s.record(header[0], body); {
		case step == "lock z":
			response = doneError
		case step == "write" && s.readOnly.Load():
			response = slices.Concat(error3906, doneError)
		case header[1]&lastPacket == 0:
			continue
		case bytes.Contains(body, wide("app||expiring")):
			response = slices.Concat(expiringRow(body), doneOneRow)
		case bytes.Contains(body, wide("TZOFFSET")):
			response = slices.Concat(textRows("-300"), doneOneRow)
		case bytes.Contains(body, wide("@after")):
			response = slices.Concat(textRows("app||c"), doneOneRow)
		case bytes.Contains(body, wide("@limit")):
			response = slices.Concat(textRows("app||a", "app||b"), doneOneRow)
		case header[0] == prelogin:
			response = noEncryption
		case header[0] == login:
			response = slices.Concat(loginAck, doneOneRow)
		}
		conn.Write(append([]byte{reply, lastPacket, 0, byte(len(header) + len(response)), 0, 0, 1, 0}, response...))
	}
}
