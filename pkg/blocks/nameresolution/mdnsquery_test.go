package nameresolution

import (
	"errors"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

var errDenied = errors.New("denied")

// refusing is a system that refuses the interface named "denied".
type refusing struct{}

func (refusing) JoinGroup(*net.Interface, net.Addr) error { return nil }

func (refusing) SetMulticastInterface(i *net.Interface) error {
	if i.Name == "denied" {
		return errDenied
	}
	return nil
}

func TestAQueryThatReachesNoOtherMachineIsAnError(t *testing.T) {
	conn, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	send := func(interfaces ...net.Interface) error {
		s := &querySocket{conn: conn, group: conn.LocalAddr().(*net.UDPAddr), options: refusing{}, interfaces: interfaces}
		var sent outcome
		s.send([]byte("query"), &sent)
		return sent.err()
	}
	loopback := net.Interface{Name: "lo0", Flags: net.FlagLoopback}
	denied := net.Interface{Name: "denied"}
	working := net.Interface{Name: "en0"}
	require.NoError(t, send(loopback))
	require.NoError(t, send(denied, working, denied))
	require.ErrorIs(t, send(loopback, denied), errDenied)
	require.NoError(t, conn.Close())
	require.ErrorIs(t, send(working), net.ErrClosed)
}
