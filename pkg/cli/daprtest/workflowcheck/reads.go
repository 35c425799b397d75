package workflowcheck

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/protocol/protofield"
)

// reads sees each call of the new code before the check's sidecar gets it. It copies a file that the code reads from the
// app's binary store into that sidecar's, and notes the reads that cannot get the app's data. No call of the code is
// passed to the app's sidecar, so none can change a real store.
type reads struct {
	files   Files
	sidecar sidecarapi.Client
	// realSecrets has the names of the secret stores that the sidecar has.
	realSecrets []string
	// lastMiss is a new value after each read that could not get the app's data.
	lastMiss atomic.Pointer[miss]
	// otherUsers guards the ports through which the new code reads.
	otherUsers otherUsers
}

// miss is a read that could not get the app's data.
type miss struct {
	// cause and detail tell the finding why the read failed, and where. example has what differs between instances.
	cause           replay.Cause
	detail, example string
}

// beforeGRPC takes the method of a call, and one of its encoded messages.
func (r *reads) beforeGRPC(ctx context.Context, method string, message []byte) {
	name := strings.TrimSuffix(path.Base(method), "Alpha1")
	switch name {
	case "GetBinaryFile":
		r.copyFile(ctx, stringField(message, 1), stringField(message, 2))
	case "GetState", "GetBulkState", "QueryState":
		r.noteEmpty("state", stringField(message, 1))
	case "GetConfiguration":
		r.noteEmpty("configuration", stringField(message, 1))
	case "Search", "GetDocuments", "ListDocuments":
		r.noteEmpty("search", stringField(message, 1))
	case "QueryVectors", "BatchQueryVectors", "GetVectors", "ListVectors":
		r.noteEmpty("vector", stringField(message, 1))
	case "GetSecret", "GetBulkSecret":
		r.noteSecret(stringField(message, 1))
	}
}

// stringField returns a field of an encoded message. The CLI has no types for the methods of Dapr 1.19.
func stringField(message []byte, number protowire.Number) string {
	var untyped emptypb.Empty
	untyped.ProtoReflect().SetUnknown(message)
	value, _ := protowire.ConsumeString(protofield.FindUnknown(&untyped, number, protowire.BytesType)) // "" if the field is missing
	return value
}

func (r *reads) beforeHTTP(req *http.Request) {
	parts := strings.SplitN(req.URL.Path, "/", 5) // "", the version, the block, the store, and the rest
	if len(parts) < 4 {
		return
	}
	block, store, rest := parts[2], parts[3], strings.Join(parts[4:], "")
	gets := req.Method == http.MethodGet || req.Method == http.MethodHead
	queries := slices.Contains([]string{"bulk", "query", "batch-query", "search", "get", "list"}, path.Base(rest))
	if !gets && (!queries || block == "binarystore") {
		return
	}
	switch block {
	case "binarystore":
		r.copyFile(req.Context(), store, rest)
	case "state", "configuration", "search", "vector":
		r.noteEmpty(block, store)
	case "secrets":
		r.noteSecret(store)
	}
}

func (r *reads) noteEmpty(kind, store string) {
	r.lastMiss.Store(&miss{cause: emptyStore, detail: fmt.Sprintf("the %s store %.100s", kind, store)})
}

func (r *reads) noteSecret(store string) {
	if !slices.Contains(r.realSecrets, store) {
		r.lastMiss.Store(&miss{cause: noSecretStore, detail: fmt.Sprintf("%.100s", store)})
	}
}

// copyFile gives the check's sidecar a file of the app, unless it has one with the name.
func (r *reads) copyFile(ctx context.Context, store, name string) {
	if store == "" || name == "" {
		return
	}
	err := r.tryCopy(ctx, store, name)
	// If the app lacks the file too, the code gets the same response as it would there.
	if err == nil || errors.Is(err, fs.ErrNotExist) || stores.IsExisting(err) || ctx.Err() != nil {
		return
	}
	m := &miss{cause: fileUnreadable, detail: fmt.Sprintf("%.100s", store), example: fmt.Sprintf("the file %.200q: %v", name, err)}
	if errors.Is(err, errNotSaved) {
		m.cause = fileNotSaved
	}
	r.lastMiss.Store(m)
}

func (r *reads) tryCopy(ctx context.Context, storeName, name string) error {
	own, err := stores.App{App: sidecars.App{Client: r.sidecar}}.Store(ctx, stores.Binary, storeName)
	if err != nil {
		return err
	}
	existing, err := own.Download(ctx, name)
	if err == nil {
		return existing.Close()
	}
	if stores.IsInvalid(err) { // no store has a file with such a name
		return fs.ErrNotExist
	}
	data, err := r.files.Read(ctx, storeName, name)
	if err != nil {
		return err
	}
	if err := own.Upload(ctx, stores.File{Name: name, Size: int64(len(data))}, bytes.NewReader(data), false); err != nil {
		return fmt.Errorf("copy it to the check's sidecar: %w", err)
	}
	return nil
}

// serveHTTP starts the server that the new code takes for its sidecar's HTTP API.
func (r *reads) serveHTTP() (port string, stop func(), err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return r.sidecar.Dial(ctx) }}
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: &httputil.ReverseProxy{
		Transport: transport,
		Rewrite: func(req *httputil.ProxyRequest) {
			r.beforeHTTP(req.In)
			req.Out.URL.Scheme = "http"
			req.Out.URL.Host = "sidecar"
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			http.Error(w, err.Error(), http.StatusBadGateway)
		},
		// The proxy logs each response that the end of a worker breaks off.
		ErrorLog: slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
	}}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(r.otherUsers.refuse(l)) }) // a caller gets the app's data
	return strconv.Itoa(l.Addr().(*net.TCPAddr).Port), func() {
		server.Close()
		serving.Wait()
		transport.CloseIdleConnections()
	}, nil
}
