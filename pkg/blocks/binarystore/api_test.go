package binarystore_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/binarystoretest"
	"github.com/hyperdapr/dapr/pkg/runtime/apifilter"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

const base = "/v1.0-alpha1/binarystore/"

func TestHTTP(t *testing.T) {
	s, _ := openFaulty(t, nil)
	server := httpapi.New(httpapi.Options{Routes: s.Routes(), MaxBody: 4})
	for _, step := range []struct {
		method, path, body string
		status             int
		response           string
	}{
		{"GET", "files/a", "", 404, "ERR_BINARY_STORE_FILE_NOT_FOUND"},
		{"DELETE", "files/a", "", 404, "ERR_BINARY_STORE_FILE_NOT_FOUND"},
		{"POST", "files/a", "first", 204, ""},
		{"POST", "files/a", "second", 409, "ERR_BINARY_STORE_FILE_EXISTS"},
		{"GET", "files/a", "", 200, "first"},
		{"PUT", "files/a", "third", 204, ""},
		{"GET", "files/a", "", 200, "third"},
		{"PUT", "files/a", strings.Repeat("x", 4<<20+1), 413, "maxSize"},
		{"DELETE", "files/a", "", 204, ""},
		{"PUT", "files/dir%2Fb+c%20100%25", "nested", 204, ""},
		{"GET", "files/dir/b%2Bc%20100%25", "", 200, "nested"},
		{"GET", "files", "", 200, `{"files":[{"name":"dir/b+c 100%","size":6}]}`},
		{"GET", "files?prefix=dir%2Fb%2B&pageSize=99999999999&continuationToken=", "", 200, `"size":6`},
		{"GET", "files?prefix=other", "", 200, `{"files":[]}`},
		{"GET", "files?prefx=other", "", 400, `\"prefx\" is unknown`},
		{"GET", "files?prefix=&prefix=other", "", 400, "repeated"},
		{"GET", "files?prefix=100%", "", 400, "percent-encoded"},
		{"GET", "files?prefix=a;b", "", 200, `{"files":[]}`},
		{"GET", "files?pageSize=-1", "", 400, "pageSize"},
		{"GET", "files?continuationToken=x", "", 400, "continuation token"},
		{"GET", "files/", "", 400, "it is empty"},
		{"GET", "files/.", "", 400, "invalid file name"},
		{"GET", "files/a/..", "", 400, "invalid file name"},
		{"GET", "files/../files", "", 400, "invalid file name"},
		{"GET", "other", "", 400, "ERR_BINARY_STORE_NOT_FOUND"},
		{"PUT", "files/Invoice%20%2312%3F%20[final]*.txt", "due", 204, ""},
		{"GET", "files/Invoice%20%2312%3F%20%5Bfinal%5D%2A.txt", "", 200, "due"},
		{"GET", "files?prefix=Invoice+%23", "", 200, `"Invoice #12? [final]*.txt"`},
		{"PUT", "files/a%5Cb", "", 400, "backslash"},
		{"PUT", "files/a%0Ab", "", 400, "control characters"},
		{"GET", "other/a", "", 400, "ERR_BINARY_STORE_NOT_FOUND"},
		{"PUT", "files/", "", 400, "it is empty"},
		{"PUT", "files/a/", "", 400, "invalid file name"},
		{"PUT", "files//a", "", 400, "invalid file name"},
		{"PUT", "files/a//b", "", 400, "invalid file name"},
		{"PUT", "files/a/../b", "", 400, "invalid file name"},
		{"PUT", "files/..%2Fb", "", 400, "invalid file name"},
		{"PUT", "files/%2E", "", 400, "invalid file name"},
		{"PUT", "files/%2E%2E", "", 400, "invalid file name"},
	} {
		w := httptest.NewRecorder()
		server.ServeHTTP(w, httptest.NewRequest(step.method, base+step.path, strings.NewReader(step.body)))
		require.Equal(t, step.status, w.Code, "%s %s: %s", step.method, step.path, w.Body)
		require.Contains(t, w.Body.String(), step.response)
		if w.Code == http.StatusOK && strings.HasPrefix(step.path, "files/") {
			require.Equal(t, "application/octet-stream", w.Header().Get("Content-Type"))
		}
	}
}

func TestPageSizes(t *testing.T) {
	s, _ := openFaulty(t, nil)
	for i := range 1001 {
		require.NoError(t, s.Put(t.Context(), strconv.Itoa(i), strings.NewReader("")))
	}
	for asked, want := range map[uint32]int{0: 100, 7: 7, 5000: 1000} {
		page, err := s.List(t.Context(), binarystore.Listing{Store: files, PageSize: asked})
		require.NoError(t, err)
		require.Len(t, page.Files, want)
		require.NotEmpty(t, page.Next)
	}
}

func TestAPIListsApplyToAllRoutes(t *testing.T) {
	s, _ := openFaulty(t, nil)
	rules := func(name string) []apifilter.Rule { return []apifilter.Rule{{Name: name, Version: "v1alpha1"}} }
	for _, route := range s.Routes() {
		require.True(t, apifilter.Filter{Allowed: rules("binarystore")}.Allows(route.Operation()), route.Name)
		require.False(t, apifilter.Filter{Allowed: rules("state")}.Allows(route.Operation()), route.Name)
		require.False(t, apifilter.Filter{Denied: rules("binarystore")}.Allows(route.Operation()), route.Name)
	}
}

func TestADownloadThatFailsAtItsEndIsNoSuccess(t *testing.T) {
	s, f := openFaulty(t, nil)
	f.afterGet = func(_ context.Context, file *binarystore.File) error {
		file.ReadCloser = io.NopCloser(io.MultiReader(file.ReadCloser, iotest.ErrReader(errBroken)))
		return nil
	}
	server := httptest.NewServer(httpapi.New(httpapi.Options{Routes: s.Routes()}))
	defer server.Close()
	for size, want := range map[int]int{10: http.StatusInternalServerError, 1 << 20: http.StatusOK} {
		require.NoError(t, s.Put(t.Context(), "a", bytes.NewReader(make([]byte, size))))
		res, err := server.Client().Get(server.URL + base + "files/a")
		require.NoError(t, err)
		require.Equal(t, want, res.StatusCode)
		_, err = io.ReadAll(res.Body)
		require.Equal(t, want == http.StatusOK, errors.Is(err, io.ErrUnexpectedEOF), err)
		res.Body.Close()
	}
}

func TestOnlyUploadsPassMiddlewareWithoutTheBodyLimit(t *testing.T) {
	s, _ := openFaulty(t, nil)
	other := httpapi.Route{Path: "/other", Group: "other", Handler: func(_ http.ResponseWriter, r *http.Request) error {
		_, err := httpapi.ReadBody(r)
		return err
	}}
	put := func(path string, middleware func(*http.Request)) int {
		pipeline := func(w http.ResponseWriter, r *http.Request, next http.Handler) error {
			middleware(r)
			next.ServeHTTP(w, r)
			return nil
		}
		w := httptest.NewRecorder()
		server := httpapi.New(httpapi.Options{Routes: append(s.Routes(), other), MaxBody: 4, Settings: httpapi.Settings{Pipeline: pipeline}})
		server.ServeHTTP(w, httptest.NewRequest(http.MethodPut, path, strings.NewReader("too long")))
		return w.Code
	}
	wrap := func(r *http.Request) { r.Body = io.NopCloser(r.Body) }
	require.Equal(t, http.StatusNoContent, put(base+"files/a", wrap))
	s.Has(t, "a", []byte("too long"))
	require.Equal(t, http.StatusBadRequest, put("/other", wrap))
	require.Equal(t, http.StatusBadRequest, put(base+"files/a", func(r *http.Request) { r.URL.Path = "/other" }))
}

// serve runs a server on a network in memory until the test ends.
func serve(t *testing.T, run func(context.Context, ...net.Listener) error) *bufconn.Listener {
	t.Helper()
	l, done := bufconn.Listen(64<<10), make(chan error)
	go func() { done <- run(t.Context(), l) }()
	t.Cleanup(func() { <-done })
	return l
}

func TestHTTPClientsThatDoNotCooperate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := openFaulty(t, nil)
		require.NoError(t, s.Put(t.Context(), "a", bytes.NewReader(make([]byte, 3<<20))))
		l := serve(t, httpapi.New(httpapi.Options{Routes: s.Routes()}).Serve)
		exchange := func(method, rest string, wait time.Duration) string {
			conn, err := l.Dial()
			require.NoError(t, err)
			defer conn.Close()
			_, err = io.WriteString(conn, method+" "+base+"files/a HTTP/1.1\r\nHost: a\r\n"+rest)
			require.NoError(t, err)
			time.Sleep(wait)
			response, _ := io.ReadAll(conn) // until the server closes the connection
			return string(response)
		}
		require.Contains(t, exchange("POST", "Content-Length: 3000000\r\n\r\n"+strings.Repeat("x", 3e6), 0), "409 Conflict", "it sends all before it reads")
		require.Contains(t, exchange("PUT", "Content-Length: 10\r\n\r\nhalf", 0), "ERR_BODY_READ", "it stops sending")
		require.Less(t, len(exchange("GET", "\r\n", 6*time.Minute)), 1<<20, "it does not read")
		s.Has(t, "a", make([]byte, 3<<20))
	})
}

type upload = proto119.SetBinaryFileRequestAlpha1

func initial(name string, overwrite bool) *upload {
	first := &proto119.SetBinaryFileRequestInitialAlpha1{ComponentName: files, FileName: name, Overwrite: &overwrite}
	return &upload{SetBinaryFileRequestType: &proto119.SetBinaryFileRequestAlpha1_InitialRequest{InitialRequest: first}}
}

func payload(seq uint64, data []byte) *upload {
	return &upload{SetBinaryFileRequestType: &proto119.SetBinaryFileRequestAlpha1_Payload{Payload: &commonv1.StreamPayload{Seq: seq, Data: data}}}
}

func TestGRPC(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const service = "/dapr.proto.runtime.v1.Dapr/"
		s, _ := openFaulty(t, nil)
		l := serve(t, grpcapi.New(grpcapi.Options{Methods: []grpcapi.Methods{s.Methods()}, MaxMessage: 2 << 20, ExplainLimit: true}).Serve)
		conn, err := grpc.NewClient("passthrough:memory", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(64<<10),
			grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
		require.NoError(t, err)
		defer conn.Close()
		set := func(complete bool, messages ...*upload) error {
			stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true}, service+"SetBinaryFileAlpha1")
			require.NoError(t, err)
			for _, m := range messages {
				stream.SendMsg(m) // RecvMsg has the error
			}
			if complete {
				stream.CloseSend()
			}
			return stream.RecvMsg(new(proto119.SetBinaryFileResponseAlpha1))
		}
		get := func(name string, wait time.Duration) (data []byte, err error) {
			stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true}, service+"GetBinaryFileAlpha1")
			require.NoError(t, err)
			require.NoError(t, errors.Join(stream.SendMsg(&proto119.GetBinaryFileRequestAlpha1{ComponentName: files, FileName: name}), stream.CloseSend()))
			time.Sleep(wait)
			for seq := uint64(0); ; seq++ {
				m := new(proto119.GetBinaryFileResponseAlpha1)
				if err := stream.RecvMsg(m); err != nil {
					return data, err
				}
				require.Equal(t, seq, m.GetPayload().GetSeq())
				data = append(data, m.GetPayload().GetData()...)
			}
		}
		remove := func(store, name string) codes.Code {
			in := &proto119.DeleteBinaryFileRequestAlpha1{ComponentName: store, FileName: name}
			return status.Code(conn.Invoke(t.Context(), service+"DeleteBinaryFileAlpha1", in, new(proto119.DeleteBinaryFileResponseAlpha1)))
		}

		const empty = "empty #1 [100%]?*.txt"
		data := binarystoretest.Content(1, 3<<20)
		half := data[:len(data)/2]
		require.NoError(t, set(true, initial("a", false), payload(0, half), payload(1, nil), payload(2, data[len(half):])))
		require.NoError(t, set(true, initial(empty, false)))
		for name, tt := range map[string]struct {
			err  error
			code codes.Code
			text string
		}{
			"exists":        {set(true, initial("a", false)), codes.AlreadyExists, "overwrite"},
			"name":          {set(true, initial("../a", true)), codes.InvalidArgument, "invalid file name"},
			"no message":    {set(true), codes.InvalidArgument, "no message"},
			"no initial":    {set(true, payload(0, nil)), codes.InvalidArgument, "initial_request"},
			"two initials":  {set(true, initial("a", true), initial("a", true)), codes.InvalidArgument, "initial_request"},
			"sequence":      {set(true, initial("a", true), payload(1, nil)), codes.Internal, "invalid sequence number received: 1 (expected: 0)"},
			"large message": {set(true, initial("a", true), payload(0, data)), codes.ResourceExhausted, "--max-body-size"},
			"large file":    {set(true, initial("a", true), payload(0, half), payload(1, half), payload(2, half)), codes.ResourceExhausted, "maxSize"},
			"silent":        {set(false), codes.InvalidArgument, "no data"},
			"silent later":  {set(false, initial("a", true), payload(0, half)), codes.InvalidArgument, "no data"},
		} {
			require.Equal(t, tt.code, status.Code(tt.err), "%s: %v", name, tt.err)
			require.ErrorContains(t, tt.err, tt.text, name)
		}
		for name, want := range map[string][]byte{"a": data, empty: nil} {
			got, err := get(name, 0)
			require.ErrorIs(t, err, io.EOF)
			require.True(t, bytes.Equal(want, got), name)
		}
		_, err = get("a", 6*time.Minute)
		require.ErrorContains(t, err, "no data")

		list := &proto119.ListBinaryFilesRequestAlpha1{ComponentName: files, PageSize: 1}
		for _, want := range []binarystore.Entry{{Name: "a", Size: 3 << 20}, {Name: empty}} {
			page := new(proto119.ListBinaryFilesResponseAlpha1)
			require.NoError(t, conn.Invoke(t.Context(), service+"ListBinaryFilesAlpha1", list, page))
			require.Len(t, page.GetFiles(), 1)
			require.Equal(t, want, binarystore.Entry{Name: page.GetFiles()[0].GetName(), Size: page.GetFiles()[0].GetSize()})
			list.ContinuationToken = page.GetContinuationToken()
		}
		require.Empty(t, list.GetContinuationToken())

		require.Equal(t, codes.OK, remove(files, "a"))
		require.Equal(t, codes.NotFound, remove(files, "a"))
		require.Equal(t, codes.InvalidArgument, remove("other", "a"))
		_, err = get("a", 0)
		require.Equal(t, codes.NotFound, status.Code(err))
	})
}
