package placement

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

// exhausted is a listener whose first Accept fails because there are too many open files.
type exhausted struct {
	net.Listener
	failed bool
}

func (e *exhausted) Accept() (net.Conn, error) {
	if !e.failed {
		e.failed = true
		return nil, os.NewSyscallError("accept4", syscall.EMFILE)
	}
	return e.Listener.Accept()
}

func listen(t *testing.T, l net.Listener, c *candidate) *peerListener {
	t.Helper()
	p := newPeerListener(l, c.respondToProbe, c.isPeer)
	t.Cleanup(func() { require.NoError(t, p.Close()) })
	return p
}

func loopback(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	return l
}

func newCandidate(out *lockedbuffer.Buffer) *candidate {
	return &candidate{
		log: telemetry.NewLogger(out, telemetry.LogOptions{}), started: make(chan struct{}),
		peers: []raft.Server{{ID: "a", Address: "127.0.0.1:1"}},
	}
}

func TestListenerSurvivesTooManyOpenFiles(t *testing.T) {
	l := loopback(t)
	p := listen(t, &exhausted{Listener: l}, newCandidate(&lockedbuffer.Buffer{}))
	conn, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer conn.Close()
	_, err = conn.Write([]byte{1})
	require.NoError(t, err)
	accepted, err := p.Accept()
	require.NoError(t, err)
	require.NoError(t, accepted.Close())
}

func TestRaftConnectionsOfStrangersAreRejected(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs several loopback addresses")
	}
	var out lockedbuffer.Buffer
	l := loopback(t)
	p := listen(t, l, newCandidate(&out))
	stranger := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	for range 2 {
		conn, err := stranger.Dial("tcp", l.Addr().String())
		require.NoError(t, err)
		_, err = conn.Write([]byte{1})
		require.NoError(t, err)
		require.NoError(t, conn.SetReadDeadline(time.Now().Add(patience)))
		_, err = conn.Read(make([]byte, 1))
		require.Error(t, err)
		require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
		require.NoError(t, conn.Close())
	}
	require.Regexp(t, `^[^\n]*rejected a raft connection from 127.0.0.2[^\n]*\n$`, out.String(), "logged once")

	peer, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer peer.Close()
	_, err = peer.Write([]byte{1})
	require.NoError(t, err)
	accepted, err := p.Accept()
	require.NoError(t, err)
	require.NoError(t, accepted.Close())
}

// Anybody can send a probe, so it must not change who takes part in the election.
func TestProbesAddNoReplicas(t *testing.T) {
	replicas := cluster(t, 3)
	for _, r := range replicas {
		r.start(t)
	}
	for _, r := range replicas {
		r.ready(t)
	}
	l := leader(t, replicas)
	address := l.peerAddress()
	for i, id := range []string{"x", "y", "z"} {
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		cancel()
		require.NoError(t, err)
		text, err := json.Marshal(map[string]string{"id": id, "address": fmt.Sprintf("127.0.0.1:%d", i+1)})
		require.NoError(t, err)
		_, err = conn.Write(append([]byte{0xd0}, text...))
		require.NoError(t, err)
		require.NoError(t, conn.SetReadDeadline(time.Now().Add(patience)))
		_, err = bufio.NewReader(conn).ReadString('\n')
		require.NoError(t, err, "the probe gets a response")
		require.NoError(t, conn.Close())
	}
	layer := &peerLayer{dial: new(net.Dialer).DialContext}
	require.Never(t, func() bool {
		a, _ := sendProbe(layer, raft.ServerAddress(address), probe{"x"})
		return a.Member
	}, time.Second, 50*time.Millisecond, "the stranger is a member")
	l.waitForMembership(t, &replica{id: "x"}, false)
}
