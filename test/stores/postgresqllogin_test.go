package stores

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// pgComponents returns a component of each type for PostgreSQL, with the settings.
func pgComponents(settings map[string]string) (all []component.Spec) {
	for _, typ := range [][2]string{
		{"state.postgresql", "v1"}, {"state.postgresql", "v2"}, {"state.cockroachdb", "v1"}, {"configuration.postgresql", "v1"}, {"bindings.postgresql", "v1"},
	} {
		all = append(all, with(spec(typ[0], typ[1], maps.Clone(settings)), "table", "state"))
	}
	return all
}

// sqlCertificate returns the TLS settings of a server for db.invalid and 127.0.0.1, and a file with its certificate.
func sqlCertificate(t *testing.T) (*tls.Config, string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), DNSNames: []string{"db.invalid"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "root certificate.pem")
	require.NoError(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), 0o600))
	return &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}, file
}

// refusePGLogins starts a server that asks for the password, and refuses the login with a message that has what it got.
func refusePGLogins(t *testing.T, secure *tls.Config) (port string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	refuse := func(conn net.Conn) {
		defer conn.Close()
		backend := pgproto3.NewBackend(conn, conn)
		message, _ := backend.ReceiveStartupMessage()
		if _, ok := message.(*pgproto3.SSLRequest); ok {
			io.WriteString(conn, "S")
			encrypted := tls.Server(conn, secure)
			backend = pgproto3.NewBackend(encrypted, encrypted)
			message, _ = backend.ReceiveStartupMessage()
		}
		startup, ok := message.(*pgproto3.StartupMessage)
		if !ok {
			return
		}
		backend.Send(&pgproto3.AuthenticationCleartextPassword{})
		backend.Flush()
		response, _ := backend.Receive()
		if password, ok := response.(*pgproto3.PasswordMessage); ok {
			backend.Send(&pgproto3.ErrorResponse{Severity: "FATAL", Code: "28P01", Message: fmt.Sprintf("%v <%s>", startup.Parameters, password.Password)})
			backend.Flush()
		}
	}
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go refuse(conn)
		}
	}()
	_, port, _ = net.SplitHostPort(l.Addr().String())
	return port
}

// Settings of state.postgres* and state.cockroachdb and configuration.postgres* and bindings.postgres*: connectionString, host, hostaddr, port, database, user, password, sslRootCert.
func TestPostgreSQLLogin(t *testing.T) {
	t.Parallel()
	secure, root := sqlCertificate(t)
	_, otherRoot := sqlCertificate(t)
	port := refusePGLogins(t, secure)
	keywords, url := "host=127.0.0.1 port="+port+" user=ann dbname=shop ", "postgres://ann:old@127.0.0.1:"+port+"/shop"
	const odd, annAtShop = `a b'c\d@e/f?g=h%i#`, "map[database:shop user:ann] "
	for _, tt := range []struct {
		settings map[string]string
		want     string
	}{
		{map[string]string{"host": "127.0.0.1", "port": port, "user": "a@b c", "database": "my shop", "password": odd}, "map[database:my shop user:a@b c] <" + odd + ">"},
		{map[string]string{"connectionString": keywords + `password='a  b\'c'`}, annAtShop + "<a  b'c>"},
		{map[string]string{"connectionString": "password= " + keywords, "password": "from a file\n"}, annAtShop + "<from a file>"},
		{map[string]string{"connectionString": keywords, "password": "'as for Dapr'"}, annAtShop + "<as for Dapr>"},
		{map[string]string{"connectionString": keywords + "password=correct horse battery"}, annAtShop + "<correct>"},
		{map[string]string{"connectionString": "host = 127.0.0.1\nport=" + port + " user=ann database=old password=a=", "database": "shop"}, annAtShop + "<a=>"},
		{map[string]string{"connectionString": url + "?application_name=a%20b", "password": odd}, "map[application_name:a b database:shop user:ann] <" + odd + ">"},
		{map[string]string{"url": "postgres://bob:a@b@127.0.0.1:" + port + "/old", "user": "ann", "database": "shop", "port": port}, annAtShop + "<a@b>"},
		{map[string]string{"connectionString": url, "host": "127.0.0.1, 127.0.0.1"}, annAtShop + "<old>"},
		{map[string]string{"hostaddr": "127.0.0.1", "port": port, "user": "ann", "database": "shop", "password": "p"}, annAtShop + "<p>"},
		{map[string]string{"connectionString": url + "?sslmode=verify-full", "host": "db.invalid", "hostaddr": "127.0.0.1", "sslRootCert": root}, annAtShop + "<old>"},
		{map[string]string{"connectionString": url + "?sslmode=verify-full", "sslRootCert": otherRoot}, "unknown authority"},
		{map[string]string{}, "set connectionString, or host"},
	} {
		for _, s := range pgComponents(tt.settings) {
			_, err := openSQLComponent(t, s)
			require.ErrorContains(t, err, tt.want, "%s %v", s.Type, tt.settings)
		}
	}
}

func TestSQLErrorsQuoteNoPassword(t *testing.T) {
	t.Parallel()
	var all []component.Spec
	for _, settings := range []map[string]string{
		{"connectionString": "postgres://ann:horse/battery@127.0.0.1/shop"},
		{"connectionString": "postgres://ann:horse battery@127.0.0.1/shop"},
		{"connectionString": "postgres://ann:horse@1/battery@127.0.0.1/shop?sslmode=wrong"},
		{"connectionString": "postgres://ann:1?battery@127.0.0.1/shop?sslmode=wrong"},
		{"connectionString": "host=127.0.0.1 password=correct horse battery port=none"},
		{"connectionString": "postgres://127.0.0.1/?pool_max_conns=none", "password": "horse battery"},
	} {
		all = append(all, pgComponents(settings)...)
	}
	for _, source := range []string{"ann:horse/battery@tcp(127.0.0.1)", "ann:horse@battery/", "mysql://ann:horse@127.0.0.1/shop"} {
		all = append(all, spec("state.mysql", "v1", map[string]string{"connectionString": source}), spec("bindings.mysql", "v1", map[string]string{"url": source}))
	}
	for _, s := range all {
		_, err := openSQLComponent(t, s)
		require.Regexp(t, "connectionString|url is not valid", err, "%v", s)
		require.NotRegexp(t, "horse|battery", err)
	}
}

// Settings of state.postgres* and configuration.postgres* and bindings.postgres*: useAzureAD, useAWSIAM, awsAccessKey, awsSecretKey.
func TestPostgreSQLLoginAtAzureAndAWS(t *testing.T) {
	identity := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"access_token":"token for %s","expires_in":3600}`, r.FormValue("resource"))
	}))
	defer identity.Close()
	t.Setenv("IDENTITY_ENDPOINT", identity.URL) // as in App Service
	t.Setenv("IDENTITY_HEADER", "any")
	address := "127.0.0.1:" + refusePGLogins(t, nil)
	url := "postgres://ann:unused@" + address + "/shop?sslmode=disable"
	for want, settings := range map[string]map[string]string{
		"<token for https://ossrdbms-aad.database.windows.net>": {"connectionString": url, "useAzureAD": "true", "azureAuthMethods": "managedidentity"},
		"<" + address + `\?Action=connect&DBUser=ann&.*Credential=KEY%2F\d+%2Feu-west-1%2Frds-db.*Signature=`: {
			"connectionString": url, "useAWSIAM": "true", "awsAccessKey": "KEY", "awsSecretKey": "secret", "region": "eu-west-1",
		},
	} {
		for _, s := range pgComponents(settings) {
			_, err := openSQLComponent(t, s)
			if s.Type == "state.cockroachdb" {
				require.ErrorContains(t, err, "<unused>")
			} else {
				require.Regexp(t, want, err, s.Type)
			}
		}
	}
}
