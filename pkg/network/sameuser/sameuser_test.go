//go:build linux

package sameuser_test

import (
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/network/sameuser"
)

// connect is the environment variable that makes the test program a client of this address.
const connect = "TEST_CONNECT"

func TestMain(m *testing.M) {
	if address := os.Getenv(connect); address != "" {
		conn, err := net.Dial("tcp", address)
		if err == nil {
			_, err = conn.Read(make([]byte, 1))
		}
		if err != nil {
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

func TestOtherUsersAreRefused(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can be another user")
	}
	for _, address := range []string{"127.0.0.1:0", "[::1]:0"} {
		l, err := net.Listen("tcp", address)
		require.NoError(t, err)
		defer l.Close()
		refused := make(chan int, 2)
		go func() {
			own := sameuser.Guard{Refused: func(user int) { refused <- user }}.Listener(l)
			for {
				conn, err := own.Accept()
				if err != nil {
					return
				}
				_, _ = conn.Write([]byte("x"))
				conn.Close()
			}
		}()
		client := func(user uint32) error {
			program := exec.Command("/proc/self/exe")
			program.Env = []string{connect + "=" + l.Addr().String()}
			program.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: user, Gid: user}}
			return program.Run()
		}
		require.NoError(t, client(0))
		require.Error(t, client(65534))
		require.Len(t, refused, 1)
		require.Equal(t, 65534, <-refused)
	}
}

// Linux shows the connection of a client that has left as one of root.
func TestClientsThatHaveLeftAreRefused(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	left, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	_, err = left.Write([]byte("SET key value\r\n"))
	require.NoError(t, err)
	require.NoError(t, left.Close())
	here, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer here.Close()
	conn, err := sameuser.Guard{Refused: func(user int) { t.Errorf("the user %d is blamed", user) }}.Listener(l).Accept()
	require.NoError(t, err)
	defer conn.Close()
	require.Equal(t, here.LocalAddr().String(), conn.RemoteAddr().String())
}
