package app

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"syscall"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/system/goroutine"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// callsOf returns the errors of each kind of call that the channel's protocol has.
func callsOf(t *testing.T, c *Channel) map[string]error {
	t.Helper()
	invoke := func(req *Request) error {
		req.Header = http.Header{}
		resp, err := c.Invoke(t.Context(), req)
		if err == nil {
			require.NoError(t, resp.Close())
		}
		return err
	}
	errs := map[string]error{
		"small":  invoke(&Request{Path: "/x", Data: []byte("x"), ContentLength: 1}),
		"stream": invoke(&Request{Path: "/x", Body: io.NopCloser(bytes.NewReader([]byte("x"))), ContentLength: -1}),
	}
	if !c.Protocol().IsHTTP() {
		_, errs["callback"] = Callback(t.Context(), c, runtimev1.AppCallbackClient.ListInputBindings, new(emptypb.Empty))
		_, errs["renamed"] = NewRenamed[*emptypb.Empty, emptypb.Empty]("/a/new", "/a/old").Call(t.Context(), c, new(emptypb.Empty))
	}
	return errs
}

func TestEachFailureToConnectIsNotSent(t *testing.T) {
	plain := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(plain.Close)
	noDescriptor := func(context.Context) (net.Conn, error) { return nil, syscall.EMFILE }
	for name, c := range map[string]struct {
		at string
		o  Options
	}{
		"http without a descriptor": {plain.URL, Options{Dial: noDescriptor}},
		"h2c without a descriptor":  {plain.URL, Options{Protocol: H2C, Dial: noDescriptor}},
		"grpc without a descriptor": {plain.URL, Options{Protocol: GRPC, Dial: noDescriptor}},
		"http with a wrong host":    {"bad..host:80", Options{}},
		"https without TLS":         {plain.URL, Options{Protocol: HTTPS}},
		"grpcs without TLS":         {plain.URL, Options{Protocol: GRPCS}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			channel := channelTo(t, c.at, c.o)
			restarted := channel.Restarted()
			for call, err := range callsOf(t, channel) {
				require.ErrorIs(t, err, ErrUnreachable, call)
				require.NotErrorIs(t, err, ErrNotListening, "the app may be running, with its actors in memory")
				require.True(t, NotSent(err), call)
			}
			require.False(t, goroutine.IsClosed(restarted))
		})
	}
}

func TestAClosedPortIsNotSentAndShowsARestart(t *testing.T) {
	for _, protocol := range []Protocol{HTTP, HTTPS, H2C, GRPC, GRPCS} {
		c := channelTo(t, freeAddress(t), Options{Protocol: protocol})
		restarted := c.Restarted()
		for call, err := range callsOf(t, c) {
			require.ErrorIs(t, err, ErrNotListening, "%s: %s", protocol, call)
			require.True(t, NotSent(err), "%s: %s", protocol, call)
		}
		require.True(t, goroutine.IsClosed(restarted), string(protocol))
	}
}

func TestARequestThatTheAppHasReadWasSent(t *testing.T) {
	crashing := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		panic(http.ErrAbortHandler)
	}))
	t.Cleanup(crashing.Close)
	for call, err := range callsOf(t, channelTo(t, crashing.URL, Options{})) {
		require.Error(t, err, call)
		require.False(t, NotSent(err), call)
	}
}

func TestCallsWaitForAnAppBehindAProxyThatClosesConnections(t *testing.T) {
	var down atomic.Bool
	var calls atomic.Int32
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { calls.Add(1) }))
	server.Config.ConnState = func(conn net.Conn, state http.ConnState) {
		if state == http.StateNew && down.Load() {
			conn.Close()
		}
	}
	down.Store(true)
	server.Start()
	t.Cleanup(server.Close)
	c := channelTo(t, server.URL, Options{})
	restarted := c.Restarted()
	// The first call may look like one that has crashed the app. On a busy machine, a close can also come too late.
	eventually.True(t, func() bool {
		errs := callsOf(t, c)
		return errors.Is(errs["small"], ErrUnreachable) && errors.Is(errs["stream"], ErrUnreachable)
	}, "no call is sent")
	require.True(t, goroutine.IsClosed(restarted))

	down.Store(false)
	for call, err := range callsOf(t, c) {
		require.NoError(t, err, call)
	}
	require.EqualValues(t, 2, calls.Load())
}
