package direct

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/runtime/peer/replicas"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestADialGivesUpAStaleAddress(t *testing.T) {
	gone := servers.SilentAddress(t, "127.0.0.1:0")
	_, port, _ := net.SplitHostPort(gone)
	var lookups atomic.Int32
	set := replicas.New("shop:"+port, func(context.Context, string) ([]string, error) {
		if lookups.Add(1) == 1 {
			return []string{"127.0.0.1"}, nil
		}
		return []string{"127.0.0.2"}, nil
	})
	require.Equal(t, []string{gone}, set.Addresses(t.Context()))
	d := NewClient(set, "shop:"+port, "", insecure.NewCredentials(), 1<<10)
	eventually.True(t, func() bool { // on a busy machine, dialTimeout can come first
		_, err := d.dial(t.Context(), &replica{address: gone})
		return strings.Contains(fmt.Sprint(err), "DNS no longer has it")
	}, "the lookup ends the dial")
	require.Equal(t, []string{"127.0.0.2:" + port}, set.Addresses(t.Context()), "the call goes on over gRPC, to the new address")
}
