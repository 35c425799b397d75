package deadpeer_test

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/dns/dnsmessage"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// staleDNS returns a resolver whose first responses have 127.0.0.2 for every name, and the later ones 127.0.0.1.
func staleDNS(staleResponses int32) *net.Resolver {
	var responses atomic.Int32
	respond := func(conn net.Conn) {
		defer conn.Close()
		var size uint16
		binary.Read(conn, binary.BigEndian, &size)
		query := make([]byte, size)
		io.ReadFull(conn, query)
		var m dnsmessage.Message
		if m.Unpack(query) != nil {
			return
		}
		m.Response, m.Authoritative = true, true
		if q := m.Questions[0]; q.Type == dnsmessage.TypeA {
			ip := [4]byte{127, 0, 0, 1}
			if responses.Add(1) <= staleResponses {
				ip[3] = 2
			}
			m.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: ip}}}
		}
		response, _ := m.Pack()
		conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(response))), response...))
	}
	return &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go respond(server)
		return client, nil
	}}
}

// Without FollowDNS, the silent address would hold each call for longer than its deadline.
func TestFollowDNS(t *testing.T) {
	t.Parallel()
	port := servers.FreePort(t)
	l, err := net.Listen("tcp", "127.0.0.1:"+port)
	require.NoError(t, err)
	server := grpc.NewServer()
	go server.Serve(l)
	defer server.Stop()
	name, gone := "pod.invalid.:"+port, servers.SilentAddress(t, "127.0.0.2:"+port)
	call := func(address string, origins ...string) error {
		conn, err := grpc.NewClient("passthrough:///"+address, deadpeer.FollowDNS(staleDNS(2), address, origins...),
			grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithConnectParams(grpc.ConnectParams{MinConnectTimeout: time.Hour}))
		require.NoError(t, err)
		defer conn.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		return conn.Invoke(ctx, "/none/None", new(emptypb.Empty), new(emptypb.Empty))
	}
	err = call(name)
	require.Equal(t, codes.Unimplemented, status.Code(err), "the call reaches the new address: %v", err)
	require.ErrorContains(t, call(gone, name), "DNS no longer has it")
}
