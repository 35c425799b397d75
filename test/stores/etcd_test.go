package stores

import (
	"encoding/json"
	"fmt"
	"testing"

	contrib "github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/etcd"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// Values that a sidecar of Dapr has written stay readable, and the other way around.
//
// Settings of state.etcd: endpoints, keyPrefixPath.
func TestEtcdHasTheFormatOfTheLibrary(t *testing.T) {
	t.Parallel()
	address := servers.Etcd(t)
	for version, driver := range map[string]contrib.Store{
		"v1": library.NewEtcdStateStoreV1(telemetry.ForDriver(telemetry.Discard())),
		"v2": library.NewEtcdStateStoreV2(telemetry.ForDriver(telemetry.Discard())),
	} {
		t.Run(version, func(t *testing.T) {
			metadata := map[string]string{"endpoints": address, "keyPrefixPath": "/" + version}
			base := contrib.Metadata{}
			base.Properties = metadata
			require.NoError(t, driver.Init(t.Context(), base))
			defer driver.Close()
			b := open(t, with(spec("state.etcd", version, metadata), "endpoints", address+", "+address))

			lasting := map[string]string{"ttlInSeconds": "100"}
			require.NoError(t, driver.Set(t.Context(), &contrib.SetRequest{Key: "app||theirs", Value: json.RawMessage(`{"n":1}`), Metadata: lasting}))
			item, err := b.Get(t.Context(), "statestore", state.GetRequest{Key: "theirs"})
			require.NoError(t, err)
			require.JSONEq(t, `{"n":1}`, string(item.Data))

			require.NoError(t, b.Save(t.Context(), "statestore", []state.SaveRequest{
				{Key: "ours", Value: []byte(`{"n":2}`), JSON: true, Condition: state.Condition{Metadata: lasting}},
			}))
			got, err := driver.Get(t.Context(), &contrib.GetRequest{Key: "app||ours"})
			require.NoError(t, err)
			require.JSONEq(t, `{"n":2}`, string(got.Data))
			require.Equal(t, version == "v2", got.Metadata["ttlExpireTime"] != "")
			require.Equal(t, version == "v2", item.Metadata["ttlExpireTime"] != "")
		})
	}
}

// etcd renews all leases when it restarts or elects a leader. The test renews one itself.
func TestEtcdValuesExpireUnderARenewedLease(t *testing.T) {
	t.Parallel()
	address := servers.Etcd(t)
	direct, err := clientv3.New(clientv3.Config{Endpoints: []string{address}})
	require.NoError(t, err)
	defer direct.Close()
	c := newClient(t, spec("state.etcd", "v2", map[string]string{"endpoints": address}))
	session := jsonValue("session", `1`)
	session.Metadata = map[string]string{"ttlInSeconds": "5"}
	require.NoError(t, c.save(session))
	leases, err := direct.Leases(t.Context())
	require.NoError(t, err)
	for _, lease := range leases.Leases {
		_, err := direct.KeepAlive(t.Context(), lease.ID)
		require.NoError(t, err)
	}

	eventually.True(t, func() bool { return len(c.get("session").Data) == 0 }, "the value expires")
	session.Concurrency = "first-write"
	require.NoError(t, c.save(session))
}

// Settings of state.etcd: maxTxnOps.
func TestEtcdBatches(t *testing.T) {
	t.Parallel()
	cable := servers.NewCable(t, servers.Etcd(t))
	s := spec("state.etcd", "v2", map[string]string{"endpoints": cable.Address})
	statetest.RunBatches(t, s, cable.RoundTrips, 50)
	wantCapacity(t, s, sized(1500<<10), sized(1540<<10))

	var saves []state.SaveRequest
	for i := range 200 {
		saves = append(saves, jsonValue(fmt.Sprint("k", i), `1`))
		saves[i].Metadata = map[string]string{"ttlInSeconds": fmt.Sprint(1000 + i)}
	}
	c := newClient(t, s)
	require.Less(t, cable.RoundTrips(func() { require.NoError(t, c.save(saves...)) }), 100, "the leases are granted together")
	require.NotEmpty(t, c.get("k199").Metadata)

	saves[199].Value = []byte(`2`)
	require.NoError(t, newClient(t, with(s, "maxTxnOps", "1000")).save(saves...), "the server allows only 128 operations")
	c.want("k199", `2`)
	small, none := newClient(t, with(s, "maxTxnOps", "1")), state.Condition{}
	require.NoError(t, small.save(saves[:3]...))
	require.ErrorContains(t, small.transact(deleteOf("a", none), deleteOf("b", none)), "more than what the state store supports: 1")
}
