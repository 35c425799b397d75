package invoke

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
)

func TestASecretGoesOnlyToItsSidecar(t *testing.T) {
	p := privateSidecars{registry: t.TempDir()}
	registered, err := instances.Register(p.registry, instances.Instance{AppID: "a", PID: 1, Address: "127.0.0.1:7", Secret: "s"})
	require.NoError(t, err)
	defer registered.Close()
	for _, address := range []string{"127.0.0.1:7", "localhost:7", "[::1]:7"} {
		require.Equal(t, peer.Target{AppID: "a", Address: "127.0.0.1:7", Secret: "s"}, p.complete(t.Context(), peer.Target{AppID: "a", Address: address}))
	}
	for _, other := range []peer.Target{{AppID: "b", Address: "127.0.0.1:7"}, {AppID: "a", Address: "127.0.0.1:77"}, {AppID: "a", Address: "203.0.113.9:7"}} {
		require.Equal(t, other, p.complete(t.Context(), other))
	}
}
