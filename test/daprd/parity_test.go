package daprd

import (
	"crypto/ed25519"
	"crypto/x509"
	"database/sql"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	_ "modernc.org/sqlite" // to read the database of a store

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// scene holds the sidecars for the table of calls.
type scene struct {
	// full has components of all kinds, bare has none, guarded has a token and
	// a deny list.
	full, bare, guarded *sidecar
	database            string // file of the stores with prefixes and encryption
}

const token = "parity-token"

var signingKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

func writeKey(t *testing.T, file string) {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(signingKey)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600))
}

func newScene(t *testing.T) *scene {
	t.Helper()
	dir, home := t.TempDir(), t.TempDir()
	vault := filepath.Join(dir, "vault.json")
	require.NoError(t, os.WriteFile(vault, []byte(`{"open":"sesame","closed":"door","key":"`+strings.Repeat("0f", 32)+`"}`), 0o600))
	s := &scene{database: filepath.Join(dir, "state.db")}
	sqlite := func(name, prefix string) string {
		return component(name, "state.sqlite", "connectionString="+s.database, "keyPrefix="+prefix)
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "aes"), []byte(strings.Repeat("\xff", 32)), 0o600))
	writeKey(t, filepath.Join(dir, "ed25519.pem"))
	encrypted := component("encrypted", "state.sqlite", "connectionString="+s.database) +
		"  - name: primaryEncryptionKey\n    secretKeyRef: {name: key}\nauth:\n  secretStore: vault\n"
	server := "redisHost=" + servers.Redis(t)
	setItems(t, strings.TrimPrefix(server, "redisHost="), "colour", "blue||2", "size", "7")
	resources := store("mem") + component("redis", "state.redis", server) + component("settings", "configuration.redis", server) + component("locks", "lock.redis", server) +
		component("vault", "secretstores.local.file", "secretsFile="+vault) + component("locked", "secretstores.local.file", "secretsFile="+vault) +
		component("echo", "conversation.echo") + component("keys", "crypto.dapr.localstorage", "path="+dir) +
		component("keyset", "crypto.dapr.jwks", `jwks={"keys":[{"kty":"oct","kid":"one","k":"`+strings.Repeat("A", 43)+`"}]}`) +
		sqlite("of-app", "appid") + sqlite("of-name", "name") + sqlite("of-namespace", "namespace") + sqlite("of-nobody", "none") + sqlite("of-text", "text") +
		encrypted + component("waiting", "state.redis", "redisHost=127.0.0.1:"+servers.FreePort(t))
	web := httptest.NewServer(http.HandlerFunc(echo))
	t.Cleanup(web.Close)
	resources += component("events", "pubsub.in-memory") + component("web", "bindings.http", "url="+web.URL)
	scopes := configuration(`
  logging:
    apiLogging: {enabled: true, obfuscateURLs: true}
  secrets:
    scopes:
    - {storeName: vault, defaultAccess: allow, deniedSecrets: [closed]}
    - {storeName: locked, defaultAccess: deny, allowedSecrets: [open]}
`)
	namespace := []string{"NAMESPACE=prod"}
	start(t, "callee", rig.Given{Home: home, Env: namespace, Args: []string{"--app-port", httpApp(t, echo)}})
	s.full = begin(t, "full", rig.Given{Home: home, Resources: resources, Config: scopes, Env: namespace, Args: []string{"--max-body-size", "64Ki"}})
	eventually.True(t, func() bool {
		a, err := s.full.Try(http.MethodGet, "/v1.0/healthz/outbound", "")
		return err == nil && strings.Contains(a.Body, "[component waiting: ") && !strings.Contains(a.Body, "starting")
	}, "all is open that can be")
	s.bare = start(t, "bare", rig.Given{})
	s.guarded = start(t, "guarded", rig.Given{Resources: store("mem"), Env: []string{"DAPR_API_TOKEN=" + token}, Config: configuration(`
  api:
    denied:
    - {name: state, version: v1}
`)})
	return s
}

// parity is one call, made through both APIs. If the call is refused, the
// status and the error code of HTTP and the code of gRPC are given. The message
// and the details must be the same in both APIs, unless differ says why they
// are not.
type parity struct {
	name    string
	on      func(*scene) *sidecar // nil means full
	token   string
	do      func(c client) (any, error)
	want    any
	refused *refusal
	differ  string
}

// detailsOverGRPC returns the details that gRPC has for a refusal over HTTP. They lack empty fields, and have the
// error code unless they have another reason.
func detailsOverGRPC(h *refusal) []any {
	const errorInfo = "type.googleapis.com/google.rpc.ErrorInfo"
	hasReason := false
	for _, d := range h.details {
		fields := d.(map[string]any)
		maps.DeleteFunc(fields, func(_ string, value any) bool { return value == nil || value == "" || fmt.Sprint(value) == "map[]" })
		hasReason = hasReason || fields["@type"] == errorInfo
	}
	if hasReason || h.errCode == "" {
		return h.details
	}
	return append(h.details, map[string]any{"@type": errorInfo, "domain": "dapr.io", "reason": h.errCode})
}

// notInTable are the methods of gRPC without an operation in HTTP.
var notInTable = []string{"DeleteBulkState", "SubscribeTopicEventsAlpha1"}

// onlyHTTP is why the details of a missing state store differ.
const onlyHTTP = "as in Dapr, the details have the app ID only over HTTP"

func bare(s *scene) *sidecar    { return s.bare }
func guarded(s *scene) *sidecar { return s.guarded }

func refuse(status int, errCode string, code codes.Code) *refusal {
	return &refusal{status: status, errCode: errCode, code: code}
}

// done is for calls without a result.
func done(err error) (any, error) { return nil, err }

// after runs a step that must succeed before the call.
func after(err error, call func() (any, error)) (any, error) {
	if err != nil {
		return nil, fmt.Errorf("a step before the call: %w", err)
	}
	return call()
}

// read decodes a value without the parts that differ between runs.
func read(c client, store, key string) (any, error) {
	i, err := c.get(store, key, "")
	i.key, i.tag = "", ""
	return i, err
}

// tagOf returns the current etag.
func tagOf(c client, store, key string) string {
	i, err := c.get(store, key, "")
	if err != nil {
		return err.Error()
	}
	return i.tag
}

var parities = []parity{
	// state: reading and writing
	{
		name: "a value comes back as it was saved", want: item{value: `{"n":[1,"two",null]}`, etag: true},
		do: func(c client) (any, error) {
			return after(c.save("mem", write{key: c.name() + "-a", value: `{"n":[1,"two",null]}`}), func() (any, error) { return read(c, "mem", c.name()+"-a") })
		},
	},
	{name: "a key without a value is empty", do: func(c client) (any, error) { return read(c, "mem", c.name()+"-none") }, want: item{}},
	{name: "consistency strong", do: func(c client) (any, error) { return c.get("mem", "none", "strong") }, want: item{key: "none"}},
	{
		name: "a key with a slash, a space and more", want: item{value: `1`, etag: true},
		do: func(c client) (any, error) {
			key := c.name() + "/a b+c%?#|é"
			return after(c.save("mem", write{key: key, value: `1`}), func() (any, error) { return read(c, "mem", key) })
		},
	},
	{
		name: "several values in one call", want: []item{{key: "many-2", value: `2`, etag: true}, {key: "many-none"}, {key: "many-1", value: `"one"`, etag: true}},
		do: func(c client) (any, error) {
			return after(c.save("redis", write{key: "many-1", value: `"one"`}, write{key: "many-2", value: `2`}), func() (any, error) {
				return c.bulk("redis", "many-2", "many-none", "many-1")
			})
		},
	},
	{name: "saving nothing is no error", do: func(c client) (any, error) { return done(c.save("mem")) }},
	{name: "reading no keys", do: func(c client) (any, error) { return c.bulk("mem") }, want: []item{}},
	{
		name: "a deleted value is gone", want: item{},
		do: func(c client) (any, error) {
			w := write{key: c.name() + "-gone", value: `1`}
			return after(errors.Join(c.save("mem", w), c.delete("mem", w), c.delete("mem", w)), func() (any, error) { return read(c, "mem", w.key) })
		},
	},
	{
		name: "a time to live shows in the response", want: item{value: `1`, etag: true, ttl: true},
		do: func(c client) (any, error) {
			w := write{key: c.name() + "-ttl", value: `1`, metadata: map[string]string{"ttlInSeconds": "100"}}
			return after(c.save("mem", w), func() (any, error) { return read(c, "mem", w.key) })
		},
	},
	{
		name: "a time to live is taken back", want: item{value: `1`, etag: true},
		do: func(c client) (any, error) {
			w := write{key: c.name() + "-forever", value: `1`, metadata: map[string]string{"ttlInSeconds": "100"}}
			forever := write{key: w.key, value: `1`, metadata: map[string]string{"ttlInSeconds": "-1"}}
			return after(errors.Join(c.save("redis", w), c.save("redis", forever)), func() (any, error) { return read(c, "redis", w.key) })
		},
	},

	// state: etags
	{
		name: "an etag that matches", want: item{value: `2`, etag: true},
		do: func(c client) (any, error) {
			key := c.name() + "-etag"
			return after(c.save("redis", write{key: key, value: `1`}), func() (any, error) {
				return after(c.save("redis", write{key: key, value: `2`, etag: tagOf(c, "redis", key), concurrency: "first-write"}), func() (any, error) {
					return read(c, "redis", key)
				})
			})
		},
	},
	{
		name: "saving with an etag that does not match", refused: refuse(409, "ERR_STATE_SAVE", codes.Aborted),
		do: func(c client) (any, error) {
			w := write{key: "etag-old", value: `1`}
			return after(c.save("redis", w), func() (any, error) {
				return done(c.save("redis", write{key: w.key, value: `2`, etag: "77777", concurrency: "first-write"}))
			})
		},
	},
	{
		name: "saving with an etag that is none", refused: refuse(400, "ERR_STATE_SAVE", codes.InvalidArgument),
		do: func(c client) (any, error) {
			return done(c.save("redis", write{key: "etag-bad", value: `1`, etag: "no-number"}))
		},
	},
	{
		name: "deleting with an etag that does not match", refused: refuse(409, "ERR_STATE_DELETE", codes.Aborted),
		do: func(c client) (any, error) {
			w := write{key: "etag-delete", value: `1`}
			return after(c.save("redis", w), func() (any, error) {
				return done(c.delete("redis", write{key: w.key, etag: "77777", concurrency: "first-write"}))
			})
		},
	},
	{
		name: "deleting with an etag that is none", refused: refuse(400, "ERR_STATE_DELETE", codes.InvalidArgument),
		do: func(c client) (any, error) {
			return done(c.delete("redis", write{key: "etag-delete-bad", etag: "no-number"}))
		},
	},
	{
		name: "deleting with the etag that matches", want: item{},
		do: func(c client) (any, error) {
			w := write{key: c.name() + "-etag-delete", value: `1`}
			return after(c.save("redis", w), func() (any, error) {
				return after(c.delete("redis", write{key: w.key, etag: tagOf(c, "redis", w.key)}), func() (any, error) { return read(c, "redis", w.key) })
			})
		},
	},
	{
		name: "the last write wins over any etag", want: item{value: `2`, etag: true},
		do: func(c client) (any, error) {
			key := c.name() + "-last"
			err := errors.Join(c.save("redis", write{key: key, value: `1`}), c.save("redis", write{key: key, value: `2`, etag: "77777", concurrency: "last-write"}))
			return after(err, func() (any, error) { return read(c, "redis", key) })
		},
	},
	{
		name: "the first write creates", want: item{value: `1`, etag: true},
		do: func(c client) (any, error) {
			key := c.name() + "-first"
			return after(c.save("mem", write{key: key, value: `1`, concurrency: "first-write"}), func() (any, error) { return read(c, "mem", key) })
		},
	},
	{
		name: "a second first write is refused", refused: refuse(409, "ERR_STATE_SAVE", codes.Aborted),
		do: func(c client) (any, error) {
			w := write{key: "first-twice", value: `1`}
			return after(c.save("redis", w), func() (any, error) {
				return done(c.save("redis", write{key: w.key, value: `2`, concurrency: "first-write"}))
			})
		},
	},

	// state: transactions
	{
		name: "a transaction saves and deletes", want: []item{{key: "both-old"}, {key: "both-new", value: `{"x":1}`, etag: true}},
		do: func(c client) (any, error) {
			err := errors.Join(c.delete("of-app", write{key: "both-new"}), c.save("of-app", write{key: "both-old", value: `1`}))
			return after(err, func() (any, error) {
				err := c.transact("of-app", step{"upsert", write{key: "both-new", value: `{"x":1}`}}, step{"delete", write{key: "both-old"}})
				return after(err, func() (any, error) { return c.bulk("of-app", "both-old", "both-new") })
			})
		},
	},
	{
		name: "a transaction with an etag that does not match", refused: refuse(500, "ERR_STATE_TRANSACTION", codes.Internal),
		do: func(c client) (any, error) {
			return after(c.save("of-app", write{key: "stale", value: `1`}), func() (any, error) {
				return done(c.transact("of-app", step{"upsert", write{key: "stale", value: `2`, etag: "nope"}}))
			})
		},
	},
	{name: "a transaction without operations", do: func(c client) (any, error) { return done(c.transact("mem")) }},
	{
		name: "a transaction with an unknown operation", refused: refuse(400, "ERR_NOT_SUPPORTED_STATE_OPERATION", codes.InvalidArgument),
		do: func(c client) (any, error) {
			return done(c.transact("mem", step{"insert", write{key: "k", value: `1`}}))
		},
	},
	{
		name: "a transaction with an illegal key", refused: refuse(400, "ERR_MALFORMED_REQUEST", codes.InvalidArgument),
		do: func(c client) (any, error) {
			return done(c.transact("mem", step{"upsert", write{key: "a||b", value: `1`}}))
		},
	},

	// state: mistakes
	{name: "no store at all", on: bare, do: func(c client) (any, error) { return c.get("mem", "k", "") }, refused: refuse(500, "ERR_STATE_STORE_NOT_CONFIGURED", codes.FailedPrecondition), differ: onlyHTTP},
	{name: "an unknown store", do: func(c client) (any, error) { return c.get("mme", "k", "") }, refused: refuse(400, "ERR_STATE_STORE_NOT_FOUND", codes.InvalidArgument), differ: onlyHTTP},
	{name: "saving to an unknown store", do: func(c client) (any, error) { return done(c.save("mme", write{key: "k", value: `1`})) }, refused: refuse(400, "ERR_STATE_STORE_NOT_FOUND", codes.InvalidArgument), differ: onlyHTTP},
	{name: "a transaction in an unknown store", do: func(c client) (any, error) { return done(c.transact("mme")) }, refused: refuse(400, "ERR_STATE_STORE_NOT_FOUND", codes.InvalidArgument), differ: onlyHTTP},
	{name: "a store that is not ready", do: func(c client) (any, error) { return c.get("waiting", "k", "") }, refused: refuse(500, "ERR_STATE_STORE_NOT_CONFIGURED", codes.FailedPrecondition), differ: onlyHTTP},
	{name: "reading an illegal key", do: func(c client) (any, error) { return c.get("mem", "a||b", "") }, refused: refuse(400, "ERR_MALFORMED_REQUEST", codes.InvalidArgument)},
	{name: "reading illegal keys", do: func(c client) (any, error) { return c.bulk("mem", "a", "a||b") }, refused: refuse(400, "ERR_MALFORMED_REQUEST", codes.InvalidArgument)},
	{name: "saving an illegal key", do: func(c client) (any, error) { return done(c.save("mem", write{key: "a||b", value: `1`})) }, refused: refuse(400, "ERR_MALFORMED_REQUEST", codes.InvalidArgument)},
	{name: "deleting an illegal key", do: func(c client) (any, error) { return done(c.delete("mem", write{key: "a||b"})) }, refused: refuse(400, "ERR_MALFORMED_REQUEST", codes.InvalidArgument)},
	{name: "saving an empty key", do: func(c client) (any, error) { return done(c.save("mem", write{value: `1`})) }, refused: refuse(400, "ERR_MALFORMED_REQUEST", codes.InvalidArgument), differ: "as in Dapr, gRPC has the reason ERR_STATE_SAVE"},
	{
		name: "an unknown concurrency", refused: refuse(500, "ERR_STATE_SAVE", codes.Internal), differ: "gRPC has a number where HTTP has a name",
		do: func(c client) (any, error) {
			return done(c.save("mem", write{key: "k", value: `1`, concurrency: "sometimes"}))
		},
	},
	{name: "an unknown consistency is ignored", do: func(c client) (any, error) { return c.get("mem", "none", "sometimes") }, want: item{key: "none"}},
	{
		name: "a time to live that is no number", refused: refuse(500, "ERR_STATE_SAVE", codes.Internal),
		do: func(c client) (any, error) {
			return done(c.save("mem", write{key: "k", value: `1`, metadata: map[string]string{"ttlInSeconds": "soon"}}))
		},
	},
	{name: "a query of a store without queries", do: func(c client) (any, error) { return done(c.query("mem", `{"filter":{}}`)) }, refused: refuse(500, "ERR_STATE_STORE_NOT_SUPPORTED", codes.Internal)},
	{
		name: "a body over the limit", refused: refuse(400, "ERR_MALFORMED_REQUEST", codes.ResourceExhausted), differ: "gRPC refuses a message by its size before it is a request",
		do: func(c client) (any, error) {
			return done(c.save("mem", write{key: "k", value: `"` + strings.Repeat("x", 64<<10) + `"`}))
		},
	},
	{
		name: "a body just below the limit",
		do: func(c client) (any, error) {
			return done(c.save("mem", write{key: "k", value: `"` + strings.Repeat("x", 60<<10) + `"`}))
		},
	},

	// state: encryption and prefixes; see also the end of TestParity
	{
		name: "an encrypted value comes back plain", want: item{value: `{"very":"private"}`, etag: true},
		do: func(c client) (any, error) {
			return after(c.save("encrypted", write{key: "e-" + c.name(), value: `{"very":"private"}`}), func() (any, error) {
				return read(c, "encrypted", "e-"+c.name())
			})
		},
	},
	{name: "a query of an encrypted store", do: func(c client) (any, error) { return done(c.query("encrypted", `{"filter":{}}`)) }, refused: refuse(500, "ERR_STATE_STORE_NOT_SUPPORTED", codes.Internal)},

	// secrets
	{name: "a secret", do: func(c client) (any, error) { return c.secret("vault", "open") }, want: map[string]string{"open": "sesame"}},
	{name: "all secrets but the denied one", do: func(c client) (any, error) { return namesOf(c.secrets("vault")) }, want: []string{"key", "open"}},
	{name: "the one secret that is allowed", do: func(c client) (any, error) { return c.secret("locked", "open") }, want: map[string]string{"open": "sesame"}},
	{name: "all secrets that are allowed", do: func(c client) (any, error) { return namesOf(c.secrets("locked")) }, want: []string{"open"}},
	{name: "a denied secret", do: func(c client) (any, error) { return c.secret("vault", "closed") }, refused: refuse(403, "ERR_PERMISSION_DENIED", codes.PermissionDenied)},
	{name: "a secret denied by default", do: func(c client) (any, error) { return c.secret("locked", "key") }, refused: refuse(403, "ERR_PERMISSION_DENIED", codes.PermissionDenied)},
	{name: "an unknown secret", do: func(c client) (any, error) { return c.secret("vault", "unknown") }, refused: refuse(500, "ERR_SECRET_GET", codes.Internal)},
	{name: "an unknown secret store", do: func(c client) (any, error) { return c.secret("valut", "open") }, refused: refuse(401, "ERR_SECRET_STORE_NOT_FOUND", codes.InvalidArgument)},
	{name: "all secrets of an unknown store", do: func(c client) (any, error) { return c.secrets("valut") }, refused: refuse(401, "ERR_SECRET_STORE_NOT_FOUND", codes.InvalidArgument)},
	{name: "no secret store at all", on: bare, do: func(c client) (any, error) { return c.secret("vault", "open") }, refused: refuse(500, "ERR_SECRET_STORES_NOT_CONFIGURED", codes.FailedPrecondition)},

	// cryptography
	{
		name: "an encrypted text", want: "hello",
		do: func(c client) (any, error) {
			document, err := c.encrypt("keys", "aes", "AES", "hello")
			return after(err, func() (any, error) { return c.decrypt("keys", "", document) })
		},
	},
	{
		name: "a text encrypted with a key of a set", want: "hello",
		do: func(c client) (any, error) {
			document, err := c.encrypt("keyset", "one", "AES", "hello")
			return after(err, func() (any, error) { return c.decrypt("keyset", "", document) })
		},
	},
	{
		name: "a document that was changed", refused: refuse(500, "ERR_CRYPTO", codes.Internal),
		do: func(c client) (any, error) {
			document, err := c.encrypt("keys", "aes", "AES", "hello")
			return after(err, func() (any, error) { return c.decrypt("keys", "", document+"x") })
		},
	},
	{name: "a signature", do: func(c client) (any, error) { return c.sign("keys", "ed25519.pem", "EdDSA", "hello") }, want: string(ed25519.Sign(signingKey, []byte("hello")))},
	{name: "decrypting what is no document", do: func(c client) (any, error) { return c.decrypt("keys", "", "hello") }, refused: refuse(500, "ERR_CRYPTO", codes.Internal)},
	{name: "encrypting with an unknown key", do: func(c client) (any, error) { return c.encrypt("keys", "none", "AES", "hello") }, refused: refuse(500, "ERR_CRYPTO", codes.Internal)},
	{name: "encrypting with an unknown algorithm", do: func(c client) (any, error) { return c.encrypt("keys", "aes", "DES", "hello") }, refused: refuse(400, "ERR_BAD_REQUEST", codes.InvalidArgument)},
	{
		name: "encrypting without a key", do: func(c client) (any, error) { return c.encrypt("keys", "", "AES", "hello") }, refused: refuse(400, "ERR_BAD_REQUEST", codes.InvalidArgument),
		differ: "the option is a header over HTTP",
	},
	{name: "signing with an unknown key", do: func(c client) (any, error) { return c.sign("keys", "none", "EdDSA", "hello") }, refused: refuse(500, "ERR_CRYPTO", codes.Internal)},
	{
		name: "all operations of the subtle API", want: []any{true, "aGVsbG8=", "MDEyMzQ1Njc4OWFiY2RlZg==", true}, do: subtleRound,
	},
	{name: "an unknown crypto provider", do: func(c client) (any, error) { return c.encrypt("key", "aes", "AES", "hello") }, refused: refuse(400, "ERR_CRYPTO_PROVIDER_NOT_FOUND", codes.InvalidArgument)},
	{name: "no crypto provider at all", on: bare, do: func(c client) (any, error) { return c.sign("keys", "aes", "AES", "hello") }, refused: refuse(500, "ERR_CRYPTO_PROVIDERS_NOT_CONFIGURED", codes.Internal)},

	// metadata
	{
		name: "metadata that was set", want: "blue",
		do: func(c client) (any, error) {
			return after(c.setMetadata("colour-"+c.name(), "blue"), func() (any, error) {
				m, err := c.metadata()
				return m.GetExtendedMetadata()["colour-"+c.name()], err
			})
		},
	},

	// invocation
	{
		name: "a call of an app", want: reply{body: "POST /orders/7?a=1&b=two hello", contentType: "text/plain", header: map[string]string{"X-Out": "in"}},
		do: func(c client) (any, error) {
			return c.invoke("callee", invocation{verb: "POST", method: "orders/7", query: "a=1&b=two", body: "hello", contentType: "text/plain", header: map[string]string{"x-in": "in"}})
		},
	},
	{
		name: "the app in its namespace", want: "GET /x ",
		do: func(c client) (any, error) {
			r, err := c.invoke("callee.prod", invocation{verb: "GET", method: "x"})
			return r.body, err
		},
	},
	{name: "an unknown app", do: func(c client) (any, error) { return c.invoke("nobody", invocation{verb: "GET", method: "x"}) }, refused: refuse(500, "ERR_DIRECT_INVOKE", codes.Internal)},
	{name: "a name with two dots", do: func(c client) (any, error) { return c.invoke("a.b.c", invocation{verb: "GET", method: "x"}) }, refused: refuse(500, "ERR_DIRECT_INVOKE", codes.Internal)},
	{name: "an app that takes no calls", do: func(c client) (any, error) { return c.invoke("full", invocation{verb: "GET", method: "x"}) }, refused: refuse(500, "ERR_DIRECT_INVOKE", codes.Internal)},
	refusedByApp(400, codes.Internal), refusedByApp(401, codes.Unauthenticated), refusedByApp(403, codes.PermissionDenied), refusedByApp(404, codes.NotFound),
	refusedByApp(409, codes.AlreadyExists), refusedByApp(418, codes.Unknown), refusedByApp(500, codes.Unknown), refusedByApp(503, codes.Unavailable),

	// configuration
	{
		name: "configuration items", want: map[string]string{"colour": "blue, version 2", "size": "7"},
		do: func(c client) (any, error) { return c.settings("settings", "colour", "size", "unknown") },
	},
	{name: "an unknown configuration item", want: map[string]string{}, do: func(c client) (any, error) { return c.settings("settings", "unknown") }},
	{name: "an unknown configuration store", do: func(c client) (any, error) { return c.settings("other", "size") }, refused: refuse(400, "ERR_CONFIGURATION_STORE_NOT_FOUND", codes.InvalidArgument)},
	{name: "no configuration store at all", on: bare, do: func(c client) (any, error) { return c.settings("settings") }, refused: refuse(500, "ERR_CONFIGURATION_STORE_NOT_CONFIGURED", codes.FailedPrecondition)},
	{
		name: "a subscription to an unknown configuration store", do: func(c client) (any, error) { return done(c.subscribe("other")) },
		refused: refuse(500, "ERR_APP_CHANNEL_NIL", codes.InvalidArgument), differ: "over HTTP, the changes go to the app, which is missing here",
	},
	{name: "ending an unknown subscription", want: "subscription with id 7 does not exist", do: func(c client) (any, error) { return c.unsubscribe("settings", "7") }},
	{name: "ending a subscription of an unknown store", do: func(c client) (any, error) { return c.unsubscribe("other", "7") }, refused: refuse(400, "ERR_CONFIGURATION_STORE_NOT_FOUND", codes.InvalidArgument)},

	// distributed lock
	{
		name: "a lock has one owner", want: []any{true, false, int32(2), int32(0), int32(1)},
		do: func(c client) (any, error) {
			taken, err1 := c.lock("locks", c.name(), "ann", 60)
			again, err2 := c.lock("locks", c.name(), "bob", 60)
			other, err3 := c.unlock("locks", c.name(), "bob")
			own, err4 := c.unlock("locks", c.name(), "ann")
			none, err5 := c.unlock("locks", c.name(), "ann")
			return []any{taken, again, other, own, none}, errors.Join(err1, err2, err3, err4, err5)
		},
	},
	{name: "a lock without an owner", do: func(c client) (any, error) { return c.lock("locks", "till", "", 60) }, refused: refuse(400, "ERR_MALFORMED_REQUEST", codes.InvalidArgument)},
	{name: "a lock that never expires", do: func(c client) (any, error) { return c.lock("locks", "till", "ann", 0) }, refused: refuse(400, "ERR_MALFORMED_REQUEST", codes.InvalidArgument)},
	{name: "a lock in an unknown store", do: func(c client) (any, error) { return c.lock("other", "till", "ann", 60) }, refused: refuse(400, "ERR_LOCK_STORE_NOT_FOUND", codes.InvalidArgument)},
	{name: "unlocking without a lock store", on: bare, do: func(c client) (any, error) { return c.unlock("locks", "till", "ann") }, refused: refuse(500, "ERR_LOCK_STORE_NOT_CONFIGURED", codes.FailedPrecondition)},

	// conversation
	{
		name: "a conversation", want: `{"contextId":"7","outputs":[{"choices":[{"finishReason":"stop","message":{"content":"be kind\nhello from <IP>"}}],` +
			`"usage":{"completionTokens":"5","promptTokens":"5","totalTokens":"10"}}]}`,
		do: func(c client) (any, error) {
			return c.converse("echo", `{"contextId":"7","inputs":[{"messages":[{"ofSystem":{"content":[{"text":"be kind"}]}}]},`+
				`{"scrubPii":true,"messages":[{"ofUser":{"content":[{"text":"hello from 10.8.9.1"}]}}]}]}`)
		},
	},
	{
		name: "a conversation in the first version of the API", want: `{"outputs":[{"result":"hello"}]}`,
		do: func(c client) (any, error) { return c.converseAlpha1("echo", `{"inputs":[{"content":"hello"}]}`) },
	},
	{name: "a conversation without messages", do: func(c client) (any, error) { return c.converse("echo", `{}`) }, refused: refuse(400, "ERR_CONVERSATION_MISSING_INPUTS", codes.InvalidArgument)},
	{
		name: "a message without a role", refused: refuse(400, "ERR_CONVERSATION_INVALID_PARMS", codes.InvalidArgument),
		do: func(c client) (any, error) { return c.converse("echo", `{"inputs":[{"messages":[{}]}]}`) },
	},
	{name: "a conversation with nobody", on: bare, do: func(c client) (any, error) { return c.converse("echo", `{}`) }, refused: refuse(400, "ERR_CONVERSATION_NOT_FOUND", codes.InvalidArgument)},

	// events and bindings
	{name: "an event", do: func(c client) (any, error) { return done(c.publish("events", "orders", "hello")) }},
	{name: "several events", do: func(c client) (any, error) { return done(c.publishBulk("events", "orders", "one", "two")) }},
	{name: "an event for an unknown broker", do: func(c client) (any, error) { return done(c.publish("event", "orders", "hello")) }, refused: refuse(404, "ERR_PUBSUB_NOT_FOUND", codes.InvalidArgument)},
	{name: "events for an unknown broker", do: func(c client) (any, error) { return done(c.publishBulk("event", "orders", "one")) }, refused: refuse(404, "ERR_PUBSUB_NOT_FOUND", codes.InvalidArgument)},
	{name: "a binding", do: func(c client) (any, error) { return c.bind("web", "post", `{"n":1}`) }, want: `POST / {"n":1}`},
	{name: "an unknown binding", do: func(c client) (any, error) { return c.bind("wbe", "post", `1`) }, refused: refuse(500, "ERR_INVOKE_OUTPUT_BINDING", codes.Internal)},

	// token and deny list
	{name: "no token", on: guarded, do: func(c client) (any, error) { return c.metadata() }, refused: refuse(401, "", codes.Unauthenticated)},
	{name: "a wrong token", on: guarded, token: "wrong", do: func(c client) (any, error) { return c.metadata() }, refused: refuse(401, "", codes.Unauthenticated)},
	{
		name: "the right token", on: guarded, token: token, want: "guarded",
		do: func(c client) (any, error) { m, err := c.metadata(); return m.GetId(), err },
	},
	{
		name: "a denied operation", on: guarded, token: token, refused: refuse(404, "ERR_DIRECT_INVOKE", codes.Unimplemented),
		do: func(c client) (any, error) { return c.get("mem", "k", "") }, differ: "over HTTP a denied path is as one that does not exist: it falls to the invocation of an app",
	},
}

// setItems writes keys and values to a Redis server.
func setItems(t *testing.T, address string, keysAndValues ...any) {
	t.Helper()
	c := redis.NewClient(&redis.Options{Addr: address})
	defer c.Close()
	require.NoError(t, c.MSet(t.Context(), keysAndValues...).Err())
}

// subtleRound calls all operations of the subtle API and returns what comes back in the end.
func subtleRound(c client) (any, error) {
	var response struct {
		Valid                                                                      bool
		Signature, Tag, Ciphertext, Plaintext, WrappedKey, PlaintextKey, PublicKey string
	}
	nonce := base64.StdEncoding.EncodeToString(make([]byte, 12))
	for _, step := range []struct{ operation, request string }{
		{"Sign", `{"keyName":"ed25519.pem","algorithm":"EdDSA","digest":"aGVsbG8="}`},
		{"Verify", `{"keyName":"ed25519.pem","algorithm":"EdDSA","digest":"aGVsbG8=","signature":"SIGNATURE"}`},
		{"Encrypt", `{"keyName":"aes","algorithm":"A256GCM","plaintext":"aGVsbG8=","nonce":"NONCE"}`},
		{"Decrypt", `{"keyName":"aes","algorithm":"A256GCM","ciphertext":"CIPHERTEXT","tag":"TAG","nonce":"NONCE"}`},
		{"WrapKey", `{"keyName":"aes","algorithm":"A256KW","plaintextKey":"MDEyMzQ1Njc4OWFiY2RlZg=="}`},
		{"UnwrapKey", `{"keyName":"aes","algorithm":"A256KW","wrappedKey":"WRAPPED"}`},
		{"GetKey", `{"name":"ed25519.pem"}`},
	} {
		request := strings.NewReplacer("SIGNATURE", response.Signature, "CIPHERTEXT", response.Ciphertext, "TAG", response.Tag, "NONCE", nonce, "WRAPPED", response.WrappedKey).Replace(step.request)
		text, err := c.subtle("keys", step.operation, request)
		if err == nil {
			err = json.Unmarshal([]byte(text), &response)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", step.operation, err)
		}
	}
	return []any{response.Valid, response.Plaintext, response.PlaintextKey, strings.HasPrefix(response.PublicKey, "-----BEGIN PUBLIC KEY-----")}, nil
}

func refusedByApp(status int, code codes.Code) parity {
	return parity{
		name: fmt.Sprintf("an app that responds with %d", status), refused: refuse(status, "", code),
		differ: "over HTTP the app's response passes as it is; a gRPC status has its own words",
		do: func(c client) (any, error) {
			return c.invoke("callee", invocation{verb: "GET", method: fmt.Sprintf("status/%d", status)})
		},
	}
}

func namesOf(secrets map[string]map[string]string, err error) ([]string, error) {
	names := []string{}
	for name := range secrets {
		names = append(names, name)
	}
	slices.Sort(names)
	return names, err
}

func TestParity(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	for _, p := range parities {
		t.Run(p.name, func(t *testing.T) {
			on := s.full
			if p.on != nil {
				on = p.on(s)
			}
			got := map[string]*refusal{}
			for _, c := range []client{httpClient{on, p.token}, grpcClient{on, p.token}} {
				value, err := p.do(c)
				if p.refused == nil {
					require.NoError(t, err, c.name())
					require.Equal(t, p.want, value, c.name())
					continue
				}
				var r *refusal
				require.ErrorAs(t, err, &r, c.name())
				got[c.name()] = r
			}
			if p.refused == nil {
				return
			}
			h, g := got["http"], got["grpc"]
			require.Equal(t, p.refused.status, h.status, h)
			require.Equal(t, p.refused.errCode, h.errCode, h)
			require.Equal(t, p.refused.code, g.code, g)
			require.NotEmpty(t, h.message)
			require.NotEmpty(t, g.message)
			if p.differ == "" {
				require.Equal(t, h.message, g.message)
				require.Equal(t, detailsOverGRPC(h), g.details)
			}
		})
	}

	// A test in pkg/sidecar compares the routes of HTTP with the methods of gRPC.
	t.Run("every method is in the table", func(t *testing.T) {
		const service = "/dapr.proto.runtime.v1.Dapr/"
		called := map[string]bool{}
		for _, match := range regexp.MustCompile(`API Called" .* method=([^ /]+|`+service+`\S+)`).FindAllStringSubmatch(s.full.Log(), -1) {
			called[match[1]] = true
		}
		methods := availableMethods(s.bare)
		require.Greater(t, len(methods), 30)
		for _, name := range methods {
			stable := regexp.MustCompile(`Alpha\d$`).ReplaceAllString(name, "")
			if stable != name && slices.Contains(methods, stable) || slices.Contains(notInTable, name) {
				continue
			}
			if strings.Contains(name, "Job") || strings.Contains(name, "Actor") || strings.Contains(name, "Workflow") { // they need the control plane, so test/actors and test/workflows compare them
				continue
			}
			require.True(t, called[service+name], "no case calls %s over gRPC", name)
			require.True(t, called[name] || called[stable] || called[strings.Replace(name, "SetM", "PutM", 1)], "no case calls %s over HTTP", name)
		}
	})
	t.Run("metadata is the same in every field", func(t *testing.T) {
		h, err := httpClient{s: s.full}.metadata()
		require.NoError(t, err)
		g, err := grpcClient{s: s.full}.metadata()
		require.NoError(t, err)
		require.NotNil(t, g.GetWorkflows(), "as in Dapr, only gRPC has this field without a worker")
		g.Workflows = nil
		require.True(t, proto.Equal(h, g), "%v\n%v", h, g)
		require.Len(t, h.GetRegisteredComponents(), 17, "all but the one that waits")
	})
	t.Run("the stores' keys have their prefixes", func(t *testing.T) {
		for _, c := range []client{httpClient{s: s.full}, grpcClient{s: s.full}} {
			for _, name := range []string{"of-app", "of-name", "of-namespace", "of-nobody", "of-text"} {
				require.NoError(t, c.save(name, write{key: "where-" + c.name(), value: `1`}))
			}
		}
		for _, f := range []string{"http", "grpc"} {
			require.Equal(t, []string{
				"full||where-" + f, "of-name||where-" + f, "prod.full||where-" + f, "text||where-" + f, "where-" + f,
			}, column(t, s.database, "SELECT key FROM state WHERE key LIKE '%where-"+f+"' ORDER BY key"))
		}
	})
	t.Run("values encrypted through one API can be read through the other", func(t *testing.T) {
		for saved, reader := range map[string]client{"e-grpc": httpClient{s: s.full}, "e-http": grpcClient{s: s.full}} {
			i, err := reader.get("encrypted", saved, "")
			require.NoError(t, err)
			require.JSONEq(t, `{"very":"private"}`, i.value)
		}
		values := column(t, s.database, "SELECT value FROM state WHERE key LIKE 'full||e-%'")
		require.Len(t, values, 2)
		for _, v := range values {
			require.NotContains(t, v, "private")
		}
	})
}

func TestShutdownThroughBothAPIs(t *testing.T) {
	t.Parallel()
	for _, f := range []func(*sidecar) client{
		func(s *sidecar) client { return httpClient{s: s} },
		func(s *sidecar) client { return grpcClient{s: s} },
	} {
		s := start(t, "a", rig.Given{})
		require.NoError(t, f(s).shutdown())
		require.Zero(t, s.Wait())
		s.leftNothing()
		s.WaitLogOnce("Dapr is shutting down")
	}
}

// column returns one column of a database.
func column(t *testing.T, file, query string) []string {
	t.Helper()
	db, err := sql.Open("sqlite", "file:"+file+"?mode=ro")
	require.NoError(t, err)
	defer db.Close()
	rows, err := db.Query(query)
	require.NoError(t, err)
	defer rows.Close()
	var values []string
	for rows.Next() {
		var v string
		require.NoError(t, rows.Scan(&v))
		values = append(values, v)
	}
	require.NoError(t, rows.Err())
	return values
}
