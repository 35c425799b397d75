package stores

import (
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// tlsPostgres is a server that accepts logins with and without TLS.
type tlsPostgres struct {
	t       *testing.T
	admin   *pgx.Conn
	address string // for components
	// plainLogins counts those at the address, also the ones whose connections are closed at once.
	plainLogins atomic.Int32
}

func newTLSPostgres(t *testing.T) *tlsPostgres {
	t.Helper()
	url := servers.Postgres(t)
	admin, err := pgx.Connect(t.Context(), url+"&default_transaction_read_only=off")
	require.NoError(t, err)
	t.Cleanup(func() { admin.PgConn().Conn().Close() })
	p := &tlsPostgres{t: t, admin: admin}

	secure, _ := sqlCertificate(t)
	key, err := x509.MarshalPKCS8PrivateKey(secure.Certificates[0].PrivateKey)
	require.NoError(t, err)
	for file, block := range map[string]*pem.Block{
		"server.crt": {Type: "CERTIFICATE", Bytes: secure.Certificates[0].Certificate[0]}, "server.key": {Type: "PRIVATE KEY", Bytes: key},
	} { // the server must own the files
		p.exec(fmt.Sprintf(`COPY (SELECT string_to_table('%s', E'\n')) TO PROGRAM 'umask 077; cat >%s'`, pem.EncodeToMemory(block), file))
	}
	p.exec("CREATE TABLE visits (n int)")
	p.set("ssl", "on")

	p.address = servers.Relay(t, loopbackAddress.FindString(url), func(client, server net.Conn) {
		go func() {
			defer client.Close()
			io.Copy(client, server)
		}()
		go func() {
			defer server.Close()
			start := make([]byte, 8) // the length, and the version of the protocol or the code of a request
			n, _ := io.ReadFull(client, start)
			if binary.BigEndian.Uint32(start[4:]) == pgproto3.ProtocolVersionNumber {
				p.plainLogins.Add(1)
			}
			server.Write(start[:n])
			io.Copy(server, client)
		}()
	})
	return p
}

func (p *tlsPostgres) exec(sql string) {
	p.t.Helper()
	_, err := p.admin.Exec(p.t.Context(), sql)
	require.NoError(p.t, err)
}

// set changes a setting of the server, and waits until new sessions have it.
func (p *tlsPostgres) set(name, value string) {
	p.t.Helper()
	p.exec("ALTER SYSTEM SET " + name + " = " + value)
	p.exec("SELECT pg_reload_conf()")
	eventually.NoError(p.t, eventually.Limit, func() error {
		config := p.admin.Config()
		clear(config.RuntimeParams)
		conn, err := pgx.ConnectConfig(p.t.Context(), config)
		require.NoError(p.t, err)
		defer conn.Close(p.t.Context())
		var got string
		err = conn.QueryRow(p.t.Context(), "SHOW "+name).Scan(&got)
		return wantText(got, err, value)
	})
}

// The connection strings have no sslmode, so pgx tries each host with TLS, and then without.
func TestReadOnlyPostgreSQL(t *testing.T) {
	t.Parallel()
	first, second := newTLSPostgres(t), newTLSPostgres(t)
	url := func(addresses ...string) string {
		return "postgres://postgres@" + strings.Join(addresses, ",") + "/postgres"
	}
	binding := func(url string) component.Spec {
		return spec("bindings.postgresql", "v1", map[string]string{"connectionString": url, "maxConns": "4"})
	}
	both := url(first.address, second.address)
	moving := accessOf(t, binding(both))
	staying := accessOf(t, binding(both+"?target_session_attrs=any"))
	oneName := accessOf(t, with(binding(url("db.invalid")), "hostaddr", first.address+","+second.address))
	second.exec("INSERT INTO visits VALUES (7)")

	all := []component.Spec{spec("state.postgresql", "v2", map[string]string{"connectionString": url(first.address)}), binding(both)}
	if !tier.SecondSkipped() { // it waits for a host that hangs
		silent := serveTCP(t, func(conn net.Conn) { io.Copy(io.Discard, conn) })
		all = append(all, spec("state.postgresql", "v1", map[string]string{"connectionString": url(first.address, silent), "tableName": "other"}))
	}
	meetRefusal(t, all, "25006", func() {
		first.set("default_transaction_read_only", "on")
		second.set("default_transaction_read_only", "on")
	})
	t.Run("a sidecar that starts now", func(t *testing.T) {
		newClient(t, spec("state.postgresql", "v2", map[string]string{"connectionString": both})).want("kept", "7")
	})
	t.Run("the second host is promoted", func(t *testing.T) {
		second.set("default_transaction_read_only", "off")
		for _, a := range []access{moving, oneName, staying} {
			eventually.True(t, func() bool { return a.write() != nil }, "the old session is read-only")
		}
		resumes(t, moving.write, 1)
		resumes(t, oneName.write, 1)
		require.ErrorContains(t, staying.write(), "25006", "target_session_attrs=any prefers no host")
	})
	require.Zero(t, first.plainLogins.Load()+second.plainLogins.Load(), "logins without TLS")
}
