package servers

import (
	"net"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

// Each pool stands for one test program. Of 50 pools without reservations, two would almost
// always choose the same block.
func TestNoPortIsGivenTwice(t *testing.T) {
	given := make(map[int]bool)
	take := func(p *portPool) {
		port, err := p.take()
		require.NoError(t, err)
		require.False(t, given[port], "port %d", port)
		given[port] = true
	}
	for range 50 {
		take(newPool(t))
	}
	p := newPool(t)
	for range blockSize + 1 {
		take(p)
	}
}

func TestAPortInUseIsSkipped(t *testing.T) {
	p := newPool(t)
	used, err := p.take()
	require.NoError(t, err)
	l, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(used))
	require.NoError(t, err)
	defer l.Close()
	p.next = used
	port, err := p.take()
	require.NoError(t, err)
	require.NotEqual(t, used, port)
}

func newPool(t *testing.T) *portPool {
	t.Helper()
	p := &portPool{}
	t.Cleanup(func() {
		for _, c := range p.reservations {
			require.NoError(t, c.Close())
		}
	})
	return p
}
