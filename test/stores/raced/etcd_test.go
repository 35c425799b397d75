package raced

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/state/statetest"
	"github.com/hyperdapr/dapr/test/servers"
)

func TestEtcd(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"v1", "v2"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			s := spec("state.etcd", version, map[string]string{"endpoints": servers.Etcd(t), "keyPrefixPath": "dapr"})
			statetest.Run(t, s)
			statetest.RunDurable(t, s)
			b := open(t, s)
			for _, size := range []int{1700 << 10, 3 << 20} { // the client has a limit too
				require.ErrorContains(t, saveText(t, b, strings.Repeat("k", size), "1"), "must fit into the server's --max-request-bytes")
			}
		})
	}
}
