package sidecar

import (
	"fmt"
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	testservers "github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestBindClosesAllPortsIfOneIsBusy(t *testing.T) {
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer busy.Close()
	freePort := testservers.FreePortNumber(t)

	o := &Options{ListenAddresses: []string{"127.0.0.1"}, HTTPPort: freePort, GRPCPort: busy.Addr().(*net.TCPAddr).Port}
	_, err = bind(o, nil)
	require.ErrorContains(t, err, fmt.Sprintf("port %d is in use", o.GRPCPort))
	require.ErrorContains(t, err, "--dapr-grpc-port")
	again, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", freePort))
	require.NoError(t, err)
	require.NoError(t, again.Close())
}

func TestPortsAreOpenedAgain(t *testing.T) {
	l, err := bind(&Options{ListenAddresses: []string{"127.0.0.1"}, HTTPPort: testservers.FreePortNumber(t), InternalAddress: "127.0.0.1"}, nil)
	require.NoError(t, err)
	defer l.close()
	address := l.http[0].Addr().String()
	require.NoError(t, l.pause())
	_, err = net.Dial("tcp", address)
	require.ErrorIs(t, err, syscall.ECONNREFUSED)
	require.NoError(t, l.resume())
	conn, err := net.Dial("tcp", address)
	require.NoError(t, err)
	require.NoError(t, conn.Close())

	require.NoError(t, l.pause())
	require.NoError(t, l.http[0].Close()) // as on a system that reserves no ports
	thief, err := net.Listen("tcp", address)
	require.NoError(t, err)
	defer thief.Close()
	err = l.resume()
	require.ErrorContains(t, err, "another program took a port")
	require.ErrorContains(t, err, address)
}

// Name resolutions announce the address on which the internal server listens.
func TestAnnouncedAddress(t *testing.T) {
	for listens, announced := range map[string]string{
		"127.0.0.1": "127.0.0.1", "localhost": "127.0.0.1", "::1": "::1", "": "10.1.2.3", "0.0.0.0": "10.1.2.3", "::": "10.1.2.3",
	} {
		s := &Sidecar{o: &Options{InternalAddress: listens}, lookupEnv: func(string) (string, bool) { return "10.1.2.3", true }}
		require.Equal(t, announced, s.announcedAddress(), listens)
	}
}
