package invoke

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// group is the name of the operations in spec.api of the Configuration.
// errorCategory is the label of their errors in metrics.
const (
	group         = "invoke"
	errorCategory = "service-invocation"
)

// Routes returns the route of the HTTP API. Targets that are URLs do not match it
// and are handled by Fallback.
func (b *Block) Routes() []httpapi.Route {
	return []httpapi.Route{{
		Path:  routePrefix + "{id}/method/{method...}",
		Group: group, ErrorCategory: errorCategory, Version: "v1", Name: "InvokeService",
		Handler: b.serveHTTP,
	}}
}

// Fallback handles requests without a route, whose header names the app to call.
func (b *Block) Fallback(w http.ResponseWriter, r *http.Request) error { return b.serveHTTP(w, r) }

func (b *Block) serveHTTP(w http.ResponseWriter, r *http.Request) error {
	_, escaped := cutTarget(r)
	target, method, ok := findTarget(r)
	if !ok {
		return errNoTarget()
	}
	upgrade := offeredUpgrade(r)
	app.RemoveHopByHop(r.Header)
	delete(r.Header, "Expect")         // this server handles it
	delete(r.Header, "Dapr-Api-Token") // it is for this sidecar, not for the app
	req := &app.Request{Verb: r.Method, Path: method, RawPath: escaped, Query: r.URL.RawQuery, Header: r.Header}
	if err := setBody(req, r); err != nil {
		return apierror.New("ERR_BODY_READ", http.StatusBadRequest, codes.InvalidArgument, "failed to read the request body: %w", err)
	}
	if upgrade != "" && req.Body == nil {
		req.Upgrade = upgrade
		return b.serveUpgrade(w, r, target, req)
	}
	body := &requestBody{body: req.Body}
	if req.Body != nil {
		// An error means HTTP/2, which is always full duplex.
		_ = http.NewResponseController(w).EnableFullDuplex()
		req.Body = body
		defer body.closed.Store(true)
	}
	resp, err := b.Invoke(r.Context(), target, req)
	if req.Body != nil && !body.ended.Load() && r.ProtoMajor == 1 {
		closeLate(w)
	}
	if cause := body.failure.Load(); err != nil && cause != nil {
		return errInvoke(target, *cause) // the call to another sidecar says only that it was cancelled
	}
	if err != nil {
		return err
	}
	defer resp.Close()
	return writeResponse(w, r, resp)
}

// setBody gives a call the body and the trailer of a request.
func setBody(req *app.Request, r *http.Request) error {
	if len(r.Trailer) == 0 || r.Body == http.NoBody {
		return req.SetBody(r.Body, r.ContentLength)
	}
	req.Trailer = r.Trailer
	delete(req.Header, "Content-Length") // HTTP/1.1 has trailers only without a length
	return req.SetBody(r.Body, -1)
}

// closeLate makes the server close the connection half a second after the response. The rest of the body would be
// read as the next request. If the connection ended at once, a client that still sends would get an error instead
// of the response.
func closeLate(w http.ResponseWriter) {
	w.Header().Set("Connection", "close")
	for {
		wrapper, ok := w.(interface{ Unwrap() http.ResponseWriter })
		if !ok {
			break
		}
		w = wrapper.Unwrap()
	}
	// net/http waits only after a body that was too large.
	_, _ = http.MaxBytesReader(w, io.NopCloser(strings.NewReader("x")), 0).Read(make([]byte, 1))
}

// requestBody is a body that another goroutine may still read when the handler
// returns. The server ends a Read that is waiting then. Later calls of Read fail
// here, because net/http does not allow them.
type requestBody struct {
	body          io.Reader
	ended, closed atomic.Bool
	failure       atomic.Pointer[error] // why the body could not be read, such as its size
}

func (b *requestBody) Read(p []byte) (int, error) {
	if b.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := b.body.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		b.failure.Store(new(err))
	}
	if err != nil {
		b.ended.Store(true)
	}
	return n, err
}

func writeResponse(w http.ResponseWriter, r *http.Request, resp *app.Response) error {
	h := w.Header()
	for name, values := range resp.Header {
		h[name] = values
	}
	status := resp.Status
	if resp.DataType != "" { // SDKs unpack a message only if it has this type
		h["Content-Type"] = []string{"application/x-protobuf"}
	}
	if !resp.IsHTTP() {
		if status = apierror.HTTPStatus(codes.Code(resp.Status)); status != http.StatusOK {
			resp = &app.Response{Data: statusJSON(resp)}
			h["Content-Type"], h["Content-Length"] = []string{"application/json"}, []string{strconv.Itoa(len(resp.Data))}
		}
	}
	if resp.Body != nil {
		return writeStream(w, status, resp)
	}
	if _, set := h["Content-Length"]; !set && r.Method != http.MethodHead {
		h["Content-Length"] = []string{strconv.Itoa(len(resp.Data))}
	}
	w.WriteHeader(status)
	_, _ = w.Write(resp.Data) // an error means that the client has disconnected
	return nil
}

// statusJSON returns the status of a gRPC app, without the details if the type of
// one of them is not known.
func statusJSON(resp *app.Response) []byte {
	s := &spb.Status{Code: int32(resp.Status), Message: strings.ToValidUTF8(resp.Message, "\uFFFD"), Details: resp.Details}
	body, err := protojson.Marshal(s)
	if err != nil {
		s.Details = nil
		body, _ = protojson.Marshal(s)
	}
	return body
}

// writeStream writes a response that has a Body, and its trailer.
func writeStream(w http.ResponseWriter, status int, resp *app.Response) error {
	if !resp.IsHTTP() { // the trailer of a gRPC app is metadata
		resp.Trailer = nil
	}
	for name := range resp.Trailer {
		w.Header().Add("Trailer", name)
	}
	w.WriteHeader(status)
	if err := copyFlushing(w, resp); err != nil {
		return err
	}
	for name, values := range resp.Trailer {
		delete(w.Header(), name) // net/http would repeat a header of this name in the trailer
		w.Header()[http.TrailerPrefix+name] = values
	}
	return nil
}

// copyFlushing writes a body of unknown length and flushes after each read. If the app aborts the response, the
// connection to the client is aborted too, so that it cannot mistake the body for a complete one.
func copyFlushing(w http.ResponseWriter, resp *app.Response) error {
	buf := mem.DefaultBufferPool().Get(app.SmallBody)
	defer mem.DefaultBufferPool().Put(buf)
	control := http.NewResponseController(w)
	data := resp.Data
	for {
		_, disconnected := w.Write(data)
		if disconnected == nil {
			disconnected = control.Flush()
		}
		if errors.Is(disconnected, http.ErrNotSupported) { // middleware buffers the response
			disconnected = nil
		}
		if disconnected != nil {
			return nil
		}
		n, err := resp.Body.Read(*buf)
		data = (*buf)[:n]
		switch {
		case n > 0: // the next Read returns the error again
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return fmt.Errorf("%w: %w", http.ErrAbortHandler, err)
		}
	}
}
