package invoke

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// throughMiddleware calls the app through the middleware of spec.appHttpPipeline. The middleware
// runs in a goroutine of its own, because it may still write the response when the caller already
// reads it. Closing the response ends the goroutine.
func (b *Block) throughMiddleware(ctx context.Context, run httpapi.Pipeline, req *app.Request) (*app.Response, error) {
	ctx, cancel := context.WithCancel(ctx)
	w := &responseWriter{header: make(http.Header), known: make(chan struct{}), done: make(chan struct{}), cancel: cancel}
	r := toHTTP(ctx, req)
	shown := r.URL.Path
	callApp := func(out http.ResponseWriter, r *http.Request) {
		var rawPath string
		if r.URL.Path == shown && keepsRawPath(req) {
			rawPath = req.RawPath
		}
		resp, err := b.sendToApp(r, rawPath, req.DataType, req.Upgrade)
		switch {
		case err != nil:
			w.err = err
		case out == w: // no middleware has wrapped the writer, so the response can pass unchanged
			w.pass(resp)
		case resp.Tunnel != nil: // there is no body for the middleware to change
			w.pass(resp)
		default:
			defer resp.Close()
			w.err = writeResponse(out, r, resp)
		}
	}
	go func() {
		defer w.end()
		defer func() {
			if p := recover(); p != nil {
				w.err = status.Errorf(codes.Internal, "the middleware failed: %v", p)
			}
		}()
		if err := run(w, r, http.HandlerFunc(callApp)); err != nil {
			w.err = err
		}
	}()
	<-w.known
	if w.resp == nil {
		return nil, w.err
	}
	return w.resp, nil
}

// keepsRawPath reports whether the app may get the path as it was sent, although middleware has seen the
// normalized one. With a dot segment behind an escaped slash, these two name different things.
func keepsRawPath(req *app.Request) bool {
	plain, err := url.PathUnescape(req.RawPath)
	return err == nil && strings.Trim(singleSlashes(plain), "/") == strings.TrimPrefix(req.Path, "/")
}

// toHTTP converts a call to the request that middleware sees. The middleware may change its header, but
// a retry must begin with the original one.
func toHTTP(ctx context.Context, req *app.Request) *http.Request {
	r := (&http.Request{
		Method: cmp.Or(req.Verb, http.MethodPost), URL: &url.URL{Path: "/" + strings.TrimPrefix(req.Path, "/"), RawQuery: req.Query},
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Header: req.Header.Clone(), Body: http.NoBody, ContentLength: req.ContentLength,
		Trailer: req.Trailer,
	}).WithContext(ctx)
	app.SetUpgrade(r.Header, req.Upgrade)
	r.RequestURI = r.URL.RequestURI()
	if req.Body != nil || len(req.Data) > 0 {
		r.Body = io.NopCloser(req.Reader())
	}
	return r
}

// sendToApp calls the app with a request that has passed the middleware.
func (b *Block) sendToApp(r *http.Request, rawPath, dataType, upgrade string) (*app.Response, error) {
	req := &app.Request{Verb: r.Method, Path: r.URL.Path, RawPath: rawPath, Query: r.URL.RawQuery, Header: r.Header, DataType: dataType, Upgrade: upgrade}
	if err := setBody(req, r); err != nil {
		return nil, fmt.Errorf("read the request body: %w", err)
	}
	return b.deliver(r.Context(), req)
}

// responseWriter turns what middleware writes into a response. Its methods run in the goroutine of
// the middleware.
type responseWriter struct {
	header http.Header
	body   *io.PipeWriter // of a response that middleware writes

	// resp or err is the result. It may be read when known is closed.
	resp  *app.Response
	err   error
	known chan struct{}

	cancel context.CancelFunc
	done   chan struct{} // closed when the middleware has returned
}

// Header implements http.ResponseWriter.
func (w *responseWriter) Header() http.Header { return w.header }

// WriteHeader implements http.ResponseWriter. It ignores informational responses.
func (w *responseWriter) WriteHeader(code int) {
	if w.resp != nil || code < http.StatusOK {
		return
	}
	var body *io.PipeReader
	body, w.body = io.Pipe()
	w.resp = &app.Response{Status: code, Header: w.header.Clone(), Trailer: make(http.Header), Body: &writtenBody{app.AtEnd(body, w.copyTrailer), w}}
	for _, list := range w.header["Trailer"] {
		for name := range strings.SplitSeq(list, ",") {
			w.resp.Trailer[http.CanonicalHeaderKey(strings.TrimSpace(name))] = nil
		}
	}
	delete(w.resp.Header, "Trailer")
	close(w.known)
}

// copyTrailer runs in the goroutine that reads the body, after the middleware has returned.
func (w *responseWriter) copyTrailer() {
	for name, values := range w.header {
		name, prefixed := strings.CutPrefix(name, http.TrailerPrefix)
		if _, announced := w.resp.Trailer[name]; prefixed || announced {
			w.resp.Trailer[name] = values
		}
	}
}

// Write implements http.ResponseWriter.
func (w *responseWriter) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	if w.body == nil {
		return 0, errors.New("the app has already responded")
	}
	return w.body.Write(p)
}

// Flush implements http.Flusher. The reader gets each write at once.
func (w *responseWriter) Flush() { w.WriteHeader(http.StatusOK) }

// pass takes the response of the app as it is, with the headers that middleware has added.
func (w *responseWriter) pass(resp *app.Response) {
	for name, values := range w.header {
		if _, set := resp.Header[name]; !set {
			resp.Header[name] = values
		}
	}
	if resp.Body != nil {
		resp.Body = &writtenBody{resp.Body, w}
	}
	w.resp = resp
}

// end runs when the middleware has returned.
func (w *responseWriter) end() {
	defer close(w.done)
	switch {
	case w.body != nil:
		_ = w.body.CloseWithError(w.err) // nil means the end of the body
		return
	case w.resp == nil && w.err == nil:
		w.resp = &app.Response{Status: http.StatusOK, Header: w.header}
	}
	if w.resp == nil || w.resp.Body == nil {
		w.cancel()
	}
	close(w.known)
}

// writtenBody is a body whose end also ends the middleware.
type writtenBody struct {
	io.ReadCloser
	w *responseWriter
}

// Close implements io.Closer.
func (b *writtenBody) Close() error {
	err := b.ReadCloser.Close()
	b.w.cancel()
	<-b.w.done
	return err
}
