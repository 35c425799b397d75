package sameuser

import (
	"net"
	"net/netip"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// accepted returns the server's end of a new connection. The client's socket is always one of IPv6, as in Java.
func accepted(tb testing.TB, host string) (conn net.Conn, client *os.File) {
	tb.Helper()
	l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	require.NoError(tb, err)
	tb.Cleanup(func() { l.Close() })
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	require.NoError(tb, err)
	client = os.NewFile(uintptr(fd), "client")
	tb.Cleanup(func() { client.Close() })
	server := address(l.Addr())
	for {
		if err = unix.Connect(fd, &unix.SockaddrInet6{Addr: server.Addr().As16(), Port: int(server.Port())}); err != unix.EINTR { //nolint:errorlint // an errno
			break
		}
	}
	require.NoError(tb, err)
	conn, err = l.Accept()
	require.NoError(tb, err)
	tb.Cleanup(func() { conn.Close() })
	return conn, client
}

func allowed(conn net.Conn) bool { return isOurs(userOf(conn)) }

func allowedByTable(client, server netip.AddrPort) bool { return isOurs(userByTable(client, server)) }

func isOurs(user int, connected bool) bool { return connected && user == os.Getuid() }

func TestKernelAndTableNameTheSameUser(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "::1"} {
		conn, program := accepted(t, host)
		client, server := address(conn.RemoteAddr()), address(conn.LocalAddr())
		socket, found := lookUp(client, server)
		require.True(t, found)
		require.Equal(t, os.Getuid(), int(socket.User))
		require.True(t, allowed(conn))
		require.True(t, allowedByTable(client, server))

		require.NoError(t, program.Close())
		require.False(t, allowed(conn))
		require.False(t, allowedByTable(client, server))
	}
}

// The kernel responds with a listening socket if the connection does not exist any more.
func TestAListenerOnTheClientsPortIsNotTheClient(t *testing.T) {
	conn, _ := accepted(t, "127.0.0.1")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	require.False(t, allowed(from{conn, l.Addr()}))
}

func TestWhichSystemsNameUsers(t *testing.T) {
	require.True(t, namesUsers("linux", kernelRelease()))
	require.True(t, namesUsers("linux", "5.15.167.4-microsoft-standard-WSL2"))
	require.True(t, namesUsers("linux", "4.19.104-microsoft-standard"))
	require.False(t, namesUsers("linux", "4.4.0-19041-Microsoft"))
	require.False(t, namesUsers("darwin", ""))
	require.False(t, namesUsers("windows", ""))
}

func TestCheckSaysWhyAllClientsAreRefused(t *testing.T) {
	for host, nobody := range map[string]string{"127.0.0.1": "0.0.0.0:0", "::1": "[::]:0"} {
		l, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
		require.NoError(t, err)
		require.NoError(t, Check(l))
		require.True(t, allowedByTable(address(l.Addr()), netip.MustParseAddrPort(nobody)), "without sock_diag")
		require.NoError(t, l.Close()) // the kernel does not show the socket any more
		require.ErrorContains(t, Check(l), "refuses all clients")
	}
}

// from is a connection with another client's address.
type from struct {
	net.Conn
	client net.Addr
}

func (c from) RemoteAddr() net.Addr { return c.client }

// BenchmarkAllowed checks a connection while the machine has 10,000 others that were closed recently.
func BenchmarkAllowed(b *testing.B) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	defer l.Close()
	for range 10_000 {
		client, err := net.Dial("tcp", l.Addr().String())
		require.NoError(b, err)
		server, err := l.Accept()
		require.NoError(b, err)
		server.Close()
		client.Close()
	}
	conn, _ := accepted(b, "127.0.0.1")
	b.Run("kernel", func(b *testing.B) {
		for b.Loop() {
			require.True(b, allowed(conn))
		}
	})
	b.Run("table", func(b *testing.B) {
		for b.Loop() {
			require.True(b, allowedByTable(address(conn.RemoteAddr()), address(conn.LocalAddr())))
		}
	})
}
