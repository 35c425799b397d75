package app

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"
)

// SmallBody is the size limit, in bytes, of bodies that are kept in memory. Larger
// bodies and those of unknown length are streamed.
const SmallBody = 32 << 10

// Request is a call of an app, over HTTP or gRPC.
type Request struct {
	// Verb is the HTTP method. It may be empty in a gRPC call.
	Verb string
	// Path is the called method, unescaped. A gRPC app receives it with or without a
	// leading slash, as the caller wrote it.
	Path string
	// RawPath is the method as the caller has written it, with its escapes and all its slashes. It may
	// be empty. Otherwise it begins with a slash, and HTTP servers receive it in place of Path.
	RawPath string
	// Query is the encoded query, without the question mark.
	Query string
	// Header has canonical keys. It also holds the metadata of a gRPC call, with
	// binary values in base64.
	Header http.Header
	// Data is the body, or the beginning of the body if Body is not nil.
	Data []byte
	// DataType is the type URL of Data in a gRPC call. It may be empty.
	DataType string
	// Body is the rest of the body, or nil. A request with a Body can be sent only
	// once.
	Body io.Reader
	// ContentLength is the length of the whole body, or -1 if it is not known.
	ContentLength int64
	// Trailer has the names that the caller has announced, and their values after the end of Body.
	// It is nil without a Body.
	Trailer http.Header
	// Upgrade lists the protocols to which the caller wants to change, as Upgrades returns them. It is
	// empty in an ordinary request. A gRPC app does not see it.
	Upgrade string
}

// SetBody sets the body, which has n bytes, or an unknown length if n is -1. It
// reads a small body into Data.
func (r *Request) SetBody(body io.Reader, n int64) error {
	r.Data, r.Body, r.ContentLength = nil, nil, n
	switch {
	case n == 0 || body == nil || body == http.NoBody:
		r.ContentLength = 0
	case n < 0 || n > SmallBody:
		r.Body = body
	default:
		r.Data = make([]byte, n)
		if _, err := io.ReadFull(body, r.Data); err != nil {
			return err
		}
	}
	return nil
}

// Replayable reports whether the request can be sent more than once.
func (r *Request) Replayable() bool { return r.Body == nil }

// Reader returns the whole body.
func (r *Request) Reader() io.Reader { return reader(r.Data, r.Body) }

// Response is the response of an app.
type Response struct {
	// Status is the HTTP status of an HTTP app, or the gRPC code of a gRPC app.
	Status int
	// Message and Details belong to a gRPC status that is not OK.
	Message string
	Details []*anypb.Any
	// Header and Trailer have the same form as Request.Header. With a Body, Trailer has only the
	// announced names until Body has ended.
	Header, Trailer http.Header
	// Data is the body, or the beginning of the body if Body is not nil.
	Data []byte
	// DataType is the type URL of Data from a gRPC app. It may be empty.
	DataType string
	// Body is the rest of the body, or nil. Read returns received bytes at once,
	// without waiting for a full buffer.
	Body io.ReadCloser
	// Tunnel is the connection if the app has accepted Request.Upgrade. There is no body then. It
	// outlives the context of the call, and does not count as a running call.
	Tunnel Tunnel
}

// IsHTTP reports whether Status is an HTTP status: gRPC codes are below 100.
func (r *Response) IsHTTP() bool { return r.Status >= 100 }

// Failure returns the status if it says that the call failed, and 0 otherwise. An app that wants to
// change the protocol (101) fails too, unless the caller has requested the upgrade.
func (r *Response) Failure() int {
	if r.Status >= http.StatusBadRequest || r.Status == http.StatusSwitchingProtocols && r.Tunnel == nil || !r.IsHTTP() {
		return r.Status
	}
	return 0
}

// Close ends the response and drops the unread part of the body. It may be called
// more than once.
func (r *Response) Close() error {
	if r.Tunnel != nil {
		return r.Tunnel.Close()
	}
	if r.Body == nil {
		return nil
	}
	return r.Body.Close()
}

// Reader returns the whole body.
func (r *Response) Reader() io.Reader {
	if r.Body == nil {
		return reader(r.Data, nil)
	}
	return reader(r.Data, r.Body)
}

// ReadAll returns the whole body and closes the response. A body of more than limit
// bytes is an error.
func (r *Response) ReadAll(limit int) ([]byte, error) {
	defer r.Close()
	if r.Body == nil {
		return r.Data, nil
	}
	return readAll(r.Reader(), limit, "response")
}

// Discard reads the rest of the body and drops it. An error means that the response was truncated, or
// that the rest has more than 64 MiB. Then its status does not count as a success.
func (r *Response) Discard() error {
	if r.Body == nil {
		return nil
	}
	const limit = 64 << 20
	switch n, err := io.Copy(io.Discard, io.LimitReader(r.Body, limit+1)); {
	case err != nil:
		return fmt.Errorf("the response was cut off: %w", err)
	case n > limit:
		return responseError{fmt.Errorf("the response body is larger than %d MiB: send a shorter one", limit>>20)}
	}
	return nil
}

// readAll reads a body that must fit in one gRPC message.
func readAll(body io.Reader, limit int, name string) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(body, int64(limit)+1))
	if err != nil {
		return nil, fmt.Errorf("read the %s body: %w", name, err)
	}
	if len(data) > limit {
		return nil, status.Errorf(codes.ResourceExhausted, "the %s body is larger than %d bytes: raise the limit with --max-body-size", name, limit)
	}
	return data, nil
}

func reader(data []byte, rest io.Reader) io.Reader {
	switch {
	case rest == nil:
		return bytes.NewReader(data)
	case len(data) == 0:
		return rest
	}
	return io.MultiReader(bytes.NewReader(data), rest)
}

// releasingBody calls release when it is closed for the first time.
type releasingBody struct {
	io.ReadCloser
	once    sync.Once
	release func()
}

func (b *releasingBody) Close() error {
	err := b.ReadCloser.Close()
	b.once.Do(b.release)
	return err
}
