package stores

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/components-contrib/bindings"
	library "github.com/dapr/components-contrib/common/component/redis"
	contribconfiguration "github.com/dapr/components-contrib/configuration"
	"github.com/dapr/components-contrib/metadata"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/blocks/configuration"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
	redisconfiguration "github.com/hyperdapr/dapr/pkg/drivers/configuration/redis"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// saveMany saves keys with one request, and checks that a bulk read finds them.
func saveMany(t *testing.T, b *state.Block, prefix string, c state.Condition) (keys []string) {
	t.Helper()
	var saves []state.SaveRequest
	for i := range 40 {
		keys = append(keys, fmt.Sprint(prefix, i))
		saves = append(saves, state.SaveRequest{Key: keys[i], Value: []byte(keys[i]), Condition: c})
	}
	require.NoError(t, b.Save(t.Context(), "statestore", saves))
	items, err := b.BulkGet(t.Context(), "statestore", keys, 0, nil)
	require.NoError(t, err)
	for i, item := range items {
		require.Equal(t, keys[i], string(item.Data), item.Err)
	}
	return keys
}

// serveRedisTLS gives the server a port with TLS. It returns its address, and the certificate with its key in PEM.
func serveRedisTLS(t *testing.T, plain string) (address, pair string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(24 * time.Hour), IsCA: true, BasicConstraintsValid: true}
	template.Subject.CommonName = "redis"
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	require.NoError(t, err)
	private, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	pair = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})) + string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}))
	file, port := filepath.Join(t.TempDir(), "server.pem"), servers.FreePort(t)
	require.NoError(t, os.WriteFile(file, []byte(pair), 0o600))
	require.Equal(t, "+OK", ask(t, plain, fmt.Sprintf("CONFIG SET tls-cert-file %s tls-key-file %[1]s tls-ca-cert-file %[1]s tls-auth-clients no tls-port %s", file, port)))
	return net.JoinHostPort("127.0.0.1", port), pair
}

// Settings of state.redis and lock.redis and configuration.redis and bindings.redis and pubsub.redis: enableTLS, insecureSkipTLSVerify, clientCert, clientKey.
func TestRedisClosesIdleConnectionsWithTLS(t *testing.T) {
	t.Parallel()
	plain, ctx := servers.Redis(t), t.Context()
	address, pair := serveRedisTLS(t, plain)
	require.Equal(t, "+OK", ask(t, plain, "CONFIG SET tls-auth-clients yes"))
	connect := func(change map[string]string) *redisclient.Client {
		settings := map[string]string{"redisHost": address, "enableTLS": "true", "insecureSkipTLSVerify": "true", "clientCert": pair, "clientKey": pair, "redisMaxRetries": "-1"}
		maps.Copy(settings, change)
		c, err := redisclient.New(ctx, settings, library.Settings{ReadTimeout: -1})
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		return c
	}
	require.ErrorContains(t, connect(map[string]string{"insecureSkipTLSVerify": "false"}).Ping(ctx).Err(), "certificate")
	require.Error(t, connect(map[string]string{"clientCert": "", "clientKey": ""}).Ping(ctx).Err())

	for _, idle := range []string{"0", "2"} {
		c := connect(map[string]string{"minIdleConns": idle})
		eventually.True(t, func() bool { return fmt.Sprint(c.PoolStats().IdleConns) == idle }, "the pool is filled")
		for range 3 {
			require.NoError(t, c.Once(ctx, "incr", "n").Err())
		}
		require.Zero(t, c.PoolStats().StaleConns, "the pool keeps good connections")
		require.NoError(t, c.Close())
	}
	c := connect(nil)
	for range 2 {
		require.NoError(t, c.Once(ctx, "incr", "n").Err())
		require.NotEqual(t, ":0", ask(t, plain, "CLIENT KILL TYPE normal"))
	}
}

// Settings of state.redis and lock.redis and configuration.redis and bindings.redis and pubsub.redis: failover, sentinelMasterName, sentinelUsername, sentinelPassword.
func TestRedisSentinelWithAPassword(t *testing.T) {
	t.Parallel()
	primary := servers.Redis(t)
	sentinel := servers.RedisSentinel(t, primary)
	admin := redisClient(t, sentinel)
	require.NoError(t, admin.Do(t.Context(), "ACL", "SETUSER", "ada", "on", ">a b@c", "&*", "+@all").Err())
	require.NoError(t, admin.Do(t.Context(), "ACL", "SETUSER", "default", "off").Err())
	b := open(t, spec("state.redis", "v1", map[string]string{
		"redisHost": sentinel + ", " + sentinel, "failover": "true", "sentinelMasterName": "main", "sentinelUsername": "ada", "sentinelPassword": "a b@c",
	}))
	require.NoError(t, saveText(t, b, "k", "1"))
	require.Equal(t, ":1", ask(t, primary, "EXISTS app||k"))
}

// Settings of state.redis: ttlInSeconds.
func TestRedisWithoutAdminCommands(t *testing.T) {
	t.Parallel()
	pair, ctx := servers.RedisWithReplica(t), t.Context()
	admin := redisClient(t, pair.Primary)
	require.NoError(t, admin.Do(ctx, "ACL", "SETUSER", "shop", "on", ">a b@c", "~app||*", "+@all", "-@dangerous").Err())
	b := open(t, spec("state.redis", "v1", map[string]string{"redisHost": pair.Primary, "redisUsername": "shop", "redisPassword": "a b@c", "ttlInSeconds": "999999999999999999"}))

	saveMany(t, b, "default", state.Condition{})
	require.Positive(t, admin.TTL(ctx, "app||default0").Val())
	saveMany(t, b, "default", state.Condition{Metadata: map[string]string{"ttlInSeconds": "0"}})
	require.Equal(t, ":-1", ask(t, pair.Primary, "TTL app||default0"))

	require.NoError(t, admin.Set(ctx, "app||string", "plain", 0).Err())
	require.NoError(t, admin.RPush(ctx, "app||list", 1).Err())
	items, err := b.BulkGet(ctx, "statestore", []string{"list", "string", "missing", "default1"}, 0, nil)
	require.NoError(t, err)
	require.Contains(t, items[0].Err, "WRONGTYPE")
	require.Equal(t, []state.Item{{Key: "string", Data: []byte("plain")}, {Key: "missing"}, {Key: "default1", Data: []byte("default1"), ETag: "2"}}, items[1:])

	testStrong(t, b, "app||", pair)
}

// The mock of Entra ID gives tokens that are due for renewal at once.
//
// Settings of state.redis and lock.redis and configuration.redis and bindings.redis and pubsub.redis: useEntraID.
func TestRedisWithEntraID(t *testing.T) {
	t.Parallel()
	address, ctx := servers.Redis(t), t.Context()
	admin := redisClient(t, address).Conn()
	defer admin.Close()
	var token atomic.Value
	renew := func(n int) {
		part := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) + "." }
		next := part(`{"alg":"HS256","typ":"JWT"}`) + part(fmt.Sprintf(`{"oid":"app","n":%d}`, n)) + "c2ln"
		token.Store(next)
		require.NoError(t, admin.Do(ctx, "ACL", "SETUSER", "app", "on", "~*", "&*", "+@all", "resetpass", ">"+next).Err())
		require.NoError(t, admin.Do(ctx, "CLIENT", "KILL", "USER", "app").Err())
	}
	renew(1)
	require.NoError(t, admin.Do(ctx, "ACL", "SETUSER", "default", "off").Err())
	login := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		base := "https://" + r.Host + "/adfs"
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(map[string]any{
			"issuer": base, "authorization_endpoint": base + "/authorize", "token_endpoint": base + "/token",
			"access_token": token.Load(), "token_type": "Bearer", "expires_in": 200,
		})
	}))
	defer login.Close()
	file := filepath.Join(t.TempDir(), "login.pem")
	require.NoError(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: login.Certificate().Raw}), 0o600))

	var resources strings.Builder
	for _, kind := range []string{"state", "lock", "configuration", "bindings"} {
		fmt.Fprintf(&resources, "---\napiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: %s}\nspec:\n  type: %[1]s.redis\n  version: v1\n  initTimeout: 1m\n"+
			"  metadata: [{name: redisHost, value: %q}, {name: %q, value: 'true'}, {name: azureAuthMethods, value: workloadidentity}]\n", kind, address, "useEntraID")
	}
	sidecar := rig.NewMachine(t).Start("shop", rig.Given{Program: "daprd-all", Resources: resources.String(), Env: []string{
		"AZURE_AUTHORITY_HOST=" + login.URL + "/", "AZURE_TENANT_ID=adfs", "AZURE_CLIENT_ID=app", "AZURE_FEDERATED_TOKEN_FILE=" + file, "SSL_CERT_FILE=" + file,
	}})
	for n := 2; n <= 3; n++ {
		for _, r := range [][3]string{
			{http.MethodPost, "/v1.0/state/state", `[{"key": "k", "value": 1}]`},
			{http.MethodGet, "/v1.0/state/state/k"},
			{http.MethodPost, "/v1.0-alpha1/lock/lock", `{"resourceId": "r", "lockOwner": "o", "expiryInSeconds": 60}`},
			{http.MethodGet, "/v1.0/configuration/configuration?key=k"},
			{http.MethodPost, "/v1.0/bindings/bindings", `{"operation": "increment", "metadata": {"key": "n"}}`},
		} {
			response := sidecar.Call(r[0], r[1], r[2])
			require.Less(t, response.Status, http.StatusMultipleChoices, "%s: %s", r[1], response.Body)
		}
		renew(n)
	}
}

func TestRedisBehindAProxy(t *testing.T) {
	t.Parallel()
	s := redis(servers.RedisBehindProxy(t))
	runWorkflows(t, s)
	b := open(t, s)
	saveMany(t, b, "k", state.Condition{})
	err := b.Transact(t.Context(), "statestore", []state.Operation{upsert("a", state.Condition{}), upsert("b", state.Condition{})}, nil)
	requireStatus(t, err, http.StatusBadRequest)
	require.ErrorContains(t, err, "must be in the same hash slot")
}

func openRedisConfiguration(t *testing.T, settings map[string]string) configuration.Driver {
	t.Helper()
	d := redisconfiguration.New(telemetry.ForDriver(telemetry.Discard()))
	require.NoError(t, d.Init(t.Context(), contribconfiguration.Metadata{Base: metadata.Base{Properties: settings}}))
	t.Cleanup(func() { d.Close() })
	return d
}

func TestRedisConfigurationKeepsValuesAndErrors(t *testing.T) {
	t.Parallel()
	address, ctx := servers.Redis(t), t.Context()
	admin := redisClient(t, address)
	require.NoError(t, admin.Do(ctx, "ACL", "SETUSER", "shop", "on", ">old", "~*", "+@all").Err())
	d := openRedisConfiguration(t, map[string]string{"redisHost": address, "redisUsername": "shop", "redisPassword": "old"})
	request := &contribconfiguration.GetRequest{Keys: []string{"k"}}
	for text, want := range map[string][2]string{
		"12345678901234567890.10": {"12345678901234567890.10"}, "on||2": {"on", "2"}, "a || b||2": {"a || b", "2"},
		`{"if": "a || b"}`: {`{"if": "a || b"}`}, `{"if": "a || b"}||3`: {`{"if": "a || b"}`, "3"},
	} {
		require.NoError(t, admin.Set(ctx, "k", text, 0).Err())
		response, err := d.Get(ctx, request)
		require.NoError(t, err)
		require.Equal(t, want, [2]string{response.Items["k"].Value, response.Items["k"].Version})
	}
	require.NoError(t, admin.Do(ctx, "ACL", "SETUSER", "shop", "resetpass", ">new").Err())
	require.NoError(t, admin.Do(ctx, "CLIENT", "KILL", "USER", "shop").Err())
	_, err := d.Get(ctx, request)
	require.ErrorContains(t, err, "WRONGPASS")
}

func testWatchCluster(t *testing.T, pairs [2]servers.RedisPair) {
	t.Helper()
	d := openRedisConfiguration(t, map[string]string{"redisHost": pairs[0].Primary, "redisType": "cluster"})
	keys := []string{"b", "a"} // of the first and the second primary
	ctx, cancel := context.WithTimeout(t.Context(), rig.Deadline)
	defer cancel()
	changed := make(map[string]string)
	_ = d.Watch(ctx, &contribconfiguration.SubscribeRequest{Keys: keys}, func() {
		for i, key := range keys {
			assert.NoError(t, redisClient(t, pairs[i].Primary).Set(ctx, key, "on", 0).Err())
		}
	}, func(items configuration.Items) {
		for key, item := range items {
			changed[key] = item.Value
		}
		if len(changed) == len(keys) {
			cancel()
		}
	})
	require.Equal(t, map[string]string{"a": "on", "b": "on"}, changed)
}

func TestRedisBinding(t *testing.T) {
	t.Parallel()
	address, ctx := servers.Redis(t), t.Context()
	l, admin := newLoser(t, address), redisClient(t, address)
	driver, err := binding.Drivers.New(spec("bindings.redis", "v1", nil), telemetry.Discard())
	require.NoError(t, err)
	d := driver.(bindings.OutputBinding)
	require.NoError(t, d.Init(ctx, bindings.Metadata{Base: metadata.Base{Properties: map[string]string{"redisHost": l.address, "readTimeout": "1m"}}}))
	defer d.Close()
	invoke := func(operation, key, data, name, value string) (*bindings.InvokeResponse, error) {
		return d.Invoke(ctx, &bindings.InvokeRequest{Operation: bindings.OperationKind(operation), Data: []byte(data), Metadata: map[string]string{"key": key, name: value}})
	}

	const value = "\xff 12345678901234567890.10"
	for ttl, expires := range map[string]bool{"": false, "0": false, "-1": false, "600": true, "90m": true, "999999999999999999": true} {
		for operation, data := range map[string]string{"create": value, "increment": "1"} {
			_, err := invoke(operation, operation+ttl, data, "ttlInSeconds", ttl)
			require.NoError(t, err)
			require.Equal(t, expires, admin.TTL(ctx, operation+ttl).Val() > 0, ttl)
			response, err := invoke("get", operation+ttl, "", "delete", "true")
			require.NoError(t, err)
			require.Equal(t, data, string(response.Data))
		}
	}
	_, err = invoke("create", "k", value, "ttlInSeconds", "soon")
	require.ErrorContains(t, err, "write a number of seconds")
	require.Zero(t, admin.DBSize(ctx).Val())
	response, err := invoke("get", "k", "", "", "")
	require.NoError(t, err)
	require.Empty(t, response.Data)

	require.NoError(t, admin.Set(ctx, "text", "a", 0).Err())
	_, err = invoke("increment", "text", "", "ttlInSeconds", "600")
	require.ErrorContains(t, err, "not an integer")

	l.lose("counter")
	_, err = invoke("increment", "counter", "", "", "")
	require.Error(t, err)
	require.Equal(t, "1", admin.Get(ctx, "counter").Val(), "an increment is not repeated")
}

func TestRedisBindingWithoutGetDel(t *testing.T) {
	t.Parallel()
	address, ctx := servers.Redis(t), t.Context()
	driver, err := binding.Drivers.New(spec("bindings.redis", "v1", nil), telemetry.Discard())
	require.NoError(t, err)
	d := driver.(bindings.OutputBinding)
	settings := map[string]string{"redisHost": servers.RedisWithout(t, address, "getdel"), "readTimeout": "1m"}
	require.NoError(t, d.Init(ctx, bindings.Metadata{Base: metadata.Base{Properties: settings}}))
	defer d.Close()
	require.Equal(t, "+OK", ask(t, address, "SET k once"))
	for _, want := range []string{"once", ""} {
		response, err := d.Invoke(ctx, &bindings.InvokeRequest{Operation: bindings.GetOperation, Metadata: map[string]string{"key": "k", "delete": "true"}})
		require.NoError(t, err)
		require.Equal(t, want, string(response.Data))
	}
}
