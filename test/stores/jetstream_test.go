package stores

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/jetstream"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/nats-io/nkeys"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/natstest"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// jetStreamURL starts a NATS server with the bucket "state".
func jetStreamURL(tb testing.TB) string {
	tb.Helper()
	url := "nats://" + natstest.JetStream(tb, "unused")
	conn, err := nats.Connect(url, nats.Timeout(eventually.Limit))
	require.NoError(tb, err)
	defer conn.Close()
	js, err := jetstream.New(conn, jetstream.WithDefaultTimeout(eventually.Limit))
	require.NoError(tb, err)
	_, err = js.CreateKeyValue(tb.Context(), jetstream.KeyValueConfig{Bucket: "state", Storage: jetstream.MemoryStorage})
	require.NoError(tb, err)
	return url
}

func jetStreamSpec(t *testing.T) component.Spec {
	t.Helper()
	return spec("state.jetstream", "v1", map[string]string{"natsURL": jetStreamURL(t), "bucket": "state"})
}

// Settings of state.jetstream: natsURL, bucket.
func TestJetStream(t *testing.T) {
	t.Parallel()
	s := jetStreamSpec(t)
	statetest.Run(t, s, statetest.ETags, statetest.Transactions, statetest.TTL, statetest.LargeValues)
	wantCapacity(t, s, sized(1<<20), sized(1<<20+1))
	statetest.RunDurable(t, s)

	t.Run("beside Dapr", func(t *testing.T) {
		b, daprs := open(t, s), library.NewJetstreamStateStore(telemetry.ForDriver(telemetry.Discard()))
		require.NoError(t, daprs.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: s.Metadata}}))
		defer daprs.Close()
		for _, key := range []string{"order", "a.b/c=d_e-F"} {
			eventually.NoError(t, eventually.Limit, func() error {
				return daprs.Set(t.Context(), &contrib.SetRequest{Key: "app||" + key, Value: map[string]int{"by": 1}})
			})
			require.JSONEq(t, `{"by":1}`, readText(t, b, key))
			require.NoError(t, saveText(t, b, key, `{"by":2}`))
			eventually.True(t, func() bool {
				got, err := daprs.Get(t.Context(), &contrib.GetRequest{Key: "app||" + key})
				return err == nil && string(got.Data) == `{"by":2}`
			}, "Dapr reads our value")
		}
	})

	t.Run("the longest key", func(t *testing.T) {
		b, key := open(t, s), strings.Repeat("k", 3990-len("app."))
		require.NoError(t, saveText(t, b, key, "1"))
		require.Equal(t, "1", readText(t, b, key))
		require.NoError(t, b.Delete(t.Context(), s.Name, state.DeleteRequest{Key: key}))
		require.ErrorContains(t, saveText(t, b, key+"k", "1"), "at most 3990 bytes")
	})

	t.Run("a failed write is not sent later", func(t *testing.T) {
		cable, behind := behindCable(t, s, "natsURL")
		b := open(t, behind)
		cable.Pull()
		require.Error(t, saveText(t, b, "noticed", "1"))
		require.ErrorContains(t, saveText(t, b, "failed", "1"), "the connection to the NATS server is lost")
		cable.Plug()
		eventually.NoError(t, eventually.Limit, func() error { return saveText(t, b, "back", "1") })
		require.Empty(t, readText(t, b, "failed"))
	})

	t.Run("a server that hangs", func(t *testing.T) {
		tier.Second(t, "waits for pings")
		cable, behind := behindCable(t, s, "natsURL")
		b := open(t, behind)
		cable.Hang()
		eventually.NoError(t, eventually.Limit, func() error { return saveText(t, b, "moved", "1") })
	})

	t.Run("mistakes", func(t *testing.T) {
		require.ErrorContains(t, saveText(t, open(t, s), "large", `"`+strings.Repeat("x", 1<<20)+`"`), "max_payload of 1048576 bytes")
		require.ErrorContains(t, initJetStream(t, with(s, "bucket", "other")), "nats kv add other")
		require.ErrorContains(t, initJetStream(t, with(s, "jwt", "alone")), "both jwt and seedKey")
	})
}

func initJetStream(t *testing.T, s component.Spec) error {
	t.Helper()
	driver, err := state.Drivers.New(s, telemetry.Discard())
	require.NoError(t, err)
	defer driver.Close()
	return driver.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: s.Metadata}})
}

// Settings of state.jetstream: name, jwt, seedKey.
func TestJetStreamLogin(t *testing.T) {
	t.Parallel()
	user, err := nkeys.CreateUser()
	require.NoError(t, err)
	seed, err := user.Seed()
	require.NoError(t, err)
	logins := make(chan string, 100)
	address := serveTCP(t, func(conn net.Conn) {
		defer conn.Close()
		fmt.Fprint(conn, `INFO {"nonce": "once", "auth_required": true}`+"\r\n")
		line, _ := bufio.NewReader(conn).ReadString('\n')
		logins <- strings.TrimPrefix(line, "CONNECT ")
	})
	s := spec("state.jetstream", "v1", map[string]string{"natsURL": address, "bucket": "state", "name": "shop", "jwt": "token", "seedKey": string(seed)})
	var login struct{ Name, JWT, Sig string }
	eventually.True(t, func() bool {
		require.Error(t, initJetStream(t, s), "the mock hangs up")
		return len(logins) > 0 && json.Unmarshal([]byte(<-logins), &login) == nil
	}, "the store logs in")
	require.Equal(t, "shop", login.Name)
	require.Equal(t, "token", login.JWT)
	signature, err := base64.RawURLEncoding.DecodeString(login.Sig)
	require.NoError(t, err)
	require.NoError(t, user.Verify([]byte("once"), signature))
}
