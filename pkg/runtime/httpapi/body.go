package httpapi

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
)

// ReadBody returns the whole body. The error ERR_BODY_READ means that the body
// could not be read or exceeds the server's limit.
func ReadBody(r *http.Request) ([]byte, error) {
	if r.Body == nil || r.Body == http.NoBody {
		return nil, nil
	}
	var buf bytes.Buffer
	if err := readInto(&buf, r); err != nil {
		return nil, errBodyRead(err)
	}
	return buf.Bytes(), nil
}

func errBodyRead(err error) error {
	return apierror.New("ERR_BODY_READ", http.StatusBadRequest, codes.InvalidArgument, "failed to read the request body: %w", err)
}

// StreamBody returns the body without the server's limit, for handlers that need the same memory
// for any size. Its errors are ERR_BODY_READ, or io.EOF.
func StreamBody(r *http.Request) io.Reader {
	liftLimit(r)
	return streamedBody{r.Body}
}

func liftLimit(r *http.Request) {
	body := r.Body
	if timed, ok := body.(*timedBody); ok {
		body = timed.ReadCloser
	}
	if limited, ok := body.(*limitedBody); ok {
		limited.left = math.MaxInt64 - 1 // Read adds one
	}
}

type streamedBody struct{ io.Reader }

func (b streamedBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	if err != nil && err != io.EOF { //nolint:errorlint // an error that wraps io.EOF is not the end
		err = errBodyRead(err)
	}
	return n, err
}

// DecodeJSON decodes the body into v. The error ERR_MALFORMED_REQUEST means
// that the body could not be read, exceeds the server's limit, does not fit v,
// or was refused by a check, which gets the body before it is decoded.
// The server logs a warning for a field that v does not have.
func DecodeJSON(r *http.Request, v any, checks ...func(body []byte) error) error {
	buf := buffers.Get().(*bytes.Buffer)
	defer putBuffer(buf)
	err := readInto(buf, r)
	for _, check := range checks {
		if err == nil {
			err = check(buf.Bytes())
		}
	}
	if err == nil {
		err = jsonbody.Unmarshal(r, buf.Bytes(), v) // copies what it needs from the buffer
	}
	if err != nil {
		return jsonbody.Malformed(describeMismatch(err))
	}
	return nil
}

// describeMismatch replaces Go's type names in an error with those of JSON.
func describeMismatch(err error) error {
	var wrong *json.UnmarshalTypeError
	if !errors.As(err, &wrong) {
		return err
	}
	want := "number"
	switch wrong.Type.Kind() {
	case reflect.String:
		want = "string"
	case reflect.Bool:
		want = "bool"
	case reflect.Slice, reflect.Array:
		want = "array"
	case reflect.Map, reflect.Struct:
		want = "object"
	}
	where := ""
	if wrong.Field != "" {
		where = ", in " + wrong.Field
	}
	return fmt.Errorf("at byte %d%s: want %s, got %s", wrong.Offset, where, want, wrong.Value)
}

// maxPooledBuffer is the largest buffer, in bytes, that is kept for another
// request.
const maxPooledBuffer = 64 << 10

// buffers holds empty buffers for reuse.
var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

func putBuffer(b *bytes.Buffer) {
	if b.Cap() <= maxPooledBuffer {
		b.Reset()
		buffers.Put(b)
	}
}

// timedBody makes reads fail after idleTimeout without data, so that a client
// cannot keep a connection by not sending the rest of a body.
type timedBody struct {
	io.ReadCloser
	w     http.ResponseWriter
	start time.Time // when the connection became idle

	reading sync.Mutex // held during a Read
	// complete is set when the whole body has been read, and stopped when the handler has
	// returned.
	complete, stopped atomic.Bool
}

func newTimedBody(w http.ResponseWriter, body io.ReadCloser) *timedBody {
	b := &timedBody{ReadCloser: body, w: w}
	b.restart(time.Now())
	return b
}

func (b *timedBody) restart(now time.Time) {
	b.start = now
	b.setDeadline(now.Add(idleTimeout))
}

// setDeadline does nothing in tests without a connection.
func (b *timedBody) setDeadline(t time.Time) {
	_ = http.NewResponseController(b.w).SetReadDeadline(t)
}

func (b *timedBody) Read(p []byte) (int, error) {
	b.reading.Lock()
	defer b.reading.Unlock()
	if b.stopped.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	if now := time.Now(); now.Sub(b.start) > time.Second {
		b.restart(now)
	}
	n, err := b.ReadCloser.Read(p)
	if errors.Is(err, io.EOF) {
		b.setDeadline(time.Time{}) // net/http now waits for the client to disconnect
		b.complete.Store(true)
	}
	return n, err
}

// stop interrupts a Read that another goroutine has begun, and makes later ones fail. A handler
// that leaves such a Read behind must set "Connection: close".
//
// net/http interrupts the Read too. But if the body ends at that moment, net/http waits for more
// data, without a timeout.
func (b *timedBody) stop() {
	b.stopped.Store(true)
	for !b.complete.Load() {
		if b.reading.TryLock() {
			b.reading.Unlock()
			return
		}
		b.setDeadline(time.Now()) // in each round, because a Read may set a later deadline
		time.Sleep(time.Millisecond)
	}
}
