package raced

import (
	"strconv"
	"strings"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestEtcd(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"v1", "v2"} {
		t.Run(version, func(t *testing.T) {
			t.Parallel()
			s := spec("state.etcd", version, map[string]string{"endpoints": servers.Etcd(t), "keyPrefixPath": "dapr"})
			statetest.Run(t, s)
			statetest.RunDurable(t, s)
			s.Metadata["actorStateStore"] = "true"
			b := open(t, s)
			for _, size := range []int{1700 << 10, 3 << 20} { // the client has a limit too
				require.ErrorContains(t, saveText(t, b, strings.Repeat("k", size), "1"), "must fit into the server's --max-request-bytes")
				large := record.Change{History: []*protos.HistoryEvent{started("order", 0), raised(strings.Repeat("v", size))}}
				require.ErrorAs(t, record.New(b, "flow", record.Options{}).Commit(t.Context(), record.Blank(strconv.Itoa(size)), large), new(*driver.KeyError))
			}
		})
	}
}
