package sidecar

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

func (r *running) dial() *grpc.ClientConn {
	r.t.Helper()
	conn, err := grpc.NewClient(fmt.Sprintf("127.0.0.1:%d", portOf(r.s.listeners.grpc...)), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// postThenRead sends the whole request before it reads the response, as simple clients do.
func (r *running) postThenRead(path, body string) string {
	r.t.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(r.base, "http://"))
	require.NoError(r.t, err)
	defer conn.Close()
	require.NoError(r.t, conn.(*net.TCPConn).SetWriteBuffer(128<<10)) // or the system would take the whole body
	_, err = fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", path, len(body), body)
	require.NoError(r.t, err, path)
	res, err := http.ReadResponse(bufio.NewReader(conn), nil)
	require.NoError(r.t, err, path)
	defer res.Body.Close()
	response, err := io.ReadAll(res.Body)
	require.NoError(r.t, err, path)
	return string(response)
}

func TestBodyOverTheLimitNamesLimitAndFlag(t *testing.T) {
	const advice = "is 64 KiB; raise it with --max-body-size"
	app := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) }))
	t.Cleanup(app.Close)
	home := t.TempDir()
	callee := startSidecar(t, home, nil, "--app-id", "b", "--app-port", app.URL[strings.LastIndex(app.URL, ":")+1:])
	r := startSidecar(t, home, map[string]string{"r.yaml": memoryStore + componentYAML("bus", "pubsub.in-memory", "")}, "--app-id", "a", "--max-body-size", "64Ki")
	callee.waitReady("/v1.0/healthz")
	r.waitReady("/v1.0/healthz")
	for _, path := range []string{"state/statestore", "publish/bus/t", "publish/bulk/bus/t", "bindings/x", "invoke/b/method/m"} {
		require.Contains(t, r.postThenRead("/v1.0/"+path, strings.Repeat("x", 1<<20)), advice, path)
	}

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	grpcApp := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, in grpc.ServerStream) error { return in.RecvMsg(new(runtimev1.PublishEventRequest)) }))
	go func() { _ = grpcApp.Serve(listener) }()
	t.Cleanup(grpcApp.Stop)
	startSidecar(t, home, nil, "--app-id", "c", "--app-protocol", "grpc", "--app-port", strconv.Itoa(portOf(listener))).waitReady("/v1.0/healthz")
	conn, large := r.dial(), &runtimev1.PublishEventRequest{PubsubName: "bus", Topic: "t", Data: make([]byte, 65<<10)}
	for _, method := range []string{runtimev1.Dapr_PublishEvent_FullMethodName, "/shop.Shop/Order"} {
		err := conn.Invoke(metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "c"), method, large, new(runtimev1.PublishEventRequest))
		require.Equal(t, codes.ResourceExhausted, status.Code(err), "%s: %v", method, err)
		require.ErrorContains(t, err, advice, method)
	}
}

func TestJSONThatSubscribersCannotReadIsRefused(t *testing.T) {
	r := startSidecar(t, t.TempDir(), map[string]string{"r.yaml": componentYAML("bus", "pubsub.in-memory", "")}, "--app-id", "a")
	r.waitReady("/v1.0/healthz")
	client := runtimev1.NewDaprClient(r.dial())
	nested := func(n int) string { return strings.Repeat("[", n) + strings.Repeat("]", n) }
	for _, tc := range []struct {
		contentType, data string
		http              int
		grpc              codes.Code
	}{
		{"application/json", nested(9999), http.StatusNoContent, codes.OK},
		{"application/json", nested(10000), http.StatusBadRequest, codes.InvalidArgument},
		{"application/json", `"\"` + nested(20000) + `"`, http.StatusNoContent, codes.OK},
		{"text/plain", nested(20000), http.StatusNoContent, codes.OK},
		{"application/cloudevents+json", `{"data":` + nested(9999) + `}`, http.StatusNoContent, codes.OK},
		{"application/cloudevents+json", `{"data":` + nested(10000) + `}`, http.StatusBadRequest, codes.InvalidArgument},
	} {
		res, err := http.Post(r.base+"/v1.0/publish/bus/t", tc.contentType, strings.NewReader(tc.data))
		require.NoError(t, err)
		require.NoError(t, res.Body.Close())
		require.Equal(t, tc.http, res.StatusCode, "%s %.20s", tc.contentType, tc.data)
		_, err = client.PublishEvent(t.Context(), &runtimev1.PublishEventRequest{PubsubName: "bus", Topic: "t", DataContentType: tc.contentType, Data: []byte(tc.data)})
		require.Equal(t, tc.grpc, status.Code(err), err)
		_, err = client.BulkPublishEvent(t.Context(), &runtimev1.BulkPublishRequest{PubsubName: "bus", Topic: "t", Entries: []*runtimev1.BulkPublishRequestEntry{
			{EntryId: "1", ContentType: tc.contentType, Event: []byte(tc.data)},
		}})
		require.Equal(t, tc.grpc, status.Code(err), err)
	}
	code, _ := r.call("POST", "/v1.0/publish/bulk/bus/t", `[{"entryId":"1","contentType":"application/json","event":`+nested(10000)+`}]`)
	require.Equal(t, http.StatusBadRequest, code)
}
