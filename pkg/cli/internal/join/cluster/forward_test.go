package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/clientcmd"
	"k8s.io/client-go/tools/clientcmd/api"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"

	"github.com/hyperdapr/dapr/pkg/cli/internal/join"
	"github.com/hyperdapr/dapr/pkg/cli/kubernetes"
)

// The ports of the pod of kubelet.
const (
	echoPort = iota + 1
	closedPort
	floodPort
)

var pod = join.Sidecar{Name: "shop-1", ID: "1"}

// kubelet returns forwards to a server of the port-forward protocol, and counts their connections.
func kubelet(t *testing.T) (*forwards, *atomic.Int32) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	serve := func(s httpstream.Stream, replied <-chan struct{}) error {
		go func() {
			<-replied
			if s.Headers().Get(corev1.StreamType) == corev1.StreamTypeError {
				_, _ = io.WriteString(s, "a problem")
				return
			}
			defer s.Close()
			switch s.Headers().Get(corev1.PortHeader)[0] - '0' {
			case echoPort:
				_, _ = io.Copy(s, s)
			case floodPort:
				for range 4 * unreadChunks {
					_, _ = io.WriteString(s, "x")
				}
			}
		}()
		return nil
	}
	opened := new(atomic.Int32)
	f := &forwards{open: func(context.Context, string) (httpstream.Connection, error) {
		opened.Add(1)
		go func() {
			if conn, err := listener.Accept(); err == nil {
				_, _ = spdy.NewServerConnection(conn, serve)
			}
		}()
		conn, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			return nil, err
		}
		return spdy.NewClientConnection(conn)
	}}
	t.Cleanup(func() {
		f.closeAll()
		listener.Close()
	})
	return f, opened
}

func dial(t *testing.T, f *forwards, port int) net.Conn {
	t.Helper()
	conn, err := f.Dial(t.Context(), pod, port)
	require.NoError(t, err)
	return conn
}

func requireEcho(t *testing.T, conn net.Conn) {
	t.Helper()
	_, err := io.WriteString(conn, "hello")
	require.NoError(t, err)
	got, err := io.ReadAll(io.LimitReader(conn, 5))
	require.NoError(t, err)
	require.Equal(t, "hello", string(got))
}

func TestStreamsShareOneForward(t *testing.T) {
	f, opened := kubelet(t)
	kept := dial(t, f, echoPort)
	_, err := dial(t, f, closedPort).Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)
	require.NoError(t, dial(t, f, echoPort).Close())
	requireEcho(t, kept)
	require.EqualValues(t, 1, opened.Load())

	f.Reset(pod)
	_, err = kept.Read(make([]byte, 1))
	require.ErrorIs(t, err, io.EOF)
	requireEcho(t, dial(t, f, echoPort))
	require.EqualValues(t, 2, opened.Load())
}

func TestUnreadStreamDoesNotStopTheOthers(t *testing.T) {
	f, opened := kubelet(t)
	kept, unread := dial(t, f, echoPort), dial(t, f, floodPort)
	for { // until it is cut off
		if _, err := unread.Write(nil); err != nil {
			break
		}
		requireEcho(t, kept)
	}
	requireEcho(t, kept)
	require.EqualValues(t, 1, opened.Load())
}

func TestDialEndsWhileTheClusterIsSilent(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	f := &forwards{open: func(context.Context, string) (httpstream.Connection, error) {
		cancel()
		<-t.Context().Done()
		return nil, io.EOF
	}}
	_, err := f.Dial(ctx, pod, echoPort)
	require.ErrorIs(t, err, context.Canceled)
}

func TestOnlyAForbiddenPortForwardIsPermanent(t *testing.T) {
	for status, permanent := range map[int]bool{http.StatusForbidden: true, http.StatusServiceUnavailable: false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","message":"refused","code":%d}`, status)
		}))
		t.Cleanup(server.Close)
		kubeconfig := filepath.Join(t.TempDir(), "config")
		require.NoError(t, clientcmd.WriteToFile(api.Config{
			Clusters: map[string]*api.Cluster{"c": {Server: server.URL}}, Contexts: map[string]*api.Context{"c": {Cluster: "c"}}, CurrentContext: "c",
		}, kubeconfig))
		client, err := kubernetes.Connect(kubernetes.Options{Kubeconfig: kubeconfig, Getenv: func(string) string { return "" }})
		require.NoError(t, err)

		_, err = New(client, Options{AppID: "shop"}).Dial(t.Context(), pod, httpPort)
		require.ErrorContains(t, err, "refused")
		require.Equal(t, permanent, errors.Is(err, join.ErrPermanent), "%d: %v", status, err)
	}
}
