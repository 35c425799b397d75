package binarystore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
)

const (
	// maxRepeatable is the size of the largest file that is kept in memory, so that a retry policy can send it again.
	maxRepeatable = 1 << 20
	// bufferSize is how many bytes a transfer moves at once.
	bufferSize = 256 << 10
)

var buffers = sync.Pool{New: func() any { return new([bufferSize]byte) }}

// Upload is a file to store.
type Upload struct {
	Store, Name string
	// Overwrite allows replacing a file.
	Overwrite bool
	// Content is read by another goroutine. After an error, Set does not wait for a Read that has begun: the end of the
	// request interrupts it.
	Content io.Reader
	// Size is the announced size in bytes, if it is above 0. A file that is too large is then refused before it is read.
	Size int64
}

// Set stores a file as a whole, or not at all.
func (b *Block) Set(ctx context.Context, u Upload) error {
	open, err := b.open(u.Store, u.Name)
	if err != nil {
		return err
	}
	defer open.Release()
	s := open.Component
	if u.Size > s.maxSize {
		return errTooLarge(s.maxSize)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	in := receive(ctx, cancel, u.Content, s.maxSize)
	defer in.watchdog.Stop()

	var head bytes.Buffer
	if _, err := head.ReadFrom(io.LimitReader(in, maxRepeatable+1)); err != nil {
		return explain(in.blame(ctx, err), errSet, u.Store, u.Name)
	}
	streamed := head.Len() > maxRepeatable
	in.touched.Store(false)
	err = call(ctx, s.uploads, opSet, func(ctx context.Context) error {
		var content io.Reader = bytes.NewReader(head.Bytes())
		if streamed {
			content = io.MultiReader(content, attemptReader{in, ctx.Done()})
		}
		err := s.Set(ctx, s.prefix+u.Name, content, u.Overwrite)
		if err == nil {
			return nil
		}
		err = in.blame(ctx, err)
		if in.touched.Load() {
			return unrepeatable{err}
		}
		return err
	})
	return explain(err, errSet, u.Store, u.Name)
}

// contentError says that an upload has failed because of what its client has sent, or has not sent.
type contentError struct{ cause *apierror.Error }

func (e contentError) Error() string { return e.cause.Error() }

// unrepeatable is the failure of an attempt that has used up a part of a stream.
type unrepeatable struct{ error }

func (e unrepeatable) Unwrap() error { return e.error }

// RetryAfter makes every policy give up; see resiliency.Do.
func (unrepeatable) RetryAfter() time.Duration { return math.MaxInt64 }

// errIncomplete is all that a driver learns of a failed client. Libraries take io.ErrUnexpectedEOF, and errors that wrap
// io.EOF, for the end of a file.
var errIncomplete = errors.New("the upload is incomplete")

// incoming is the content of an upload. A goroutine of its own waits for the client, because nothing else can
// interrupt that wait in a gRPC handler.
type incoming struct {
	chunks   chan []byte   // closed after the last one
	consumed chan struct{} // gives the buffer of a chunk back
	rest     []byte        // of the current chunk
	ended    <-chan struct{}
	watchdog *time.Timer

	failure atomic.Pointer[apierror.Error] // set before chunks is closed
	waiting atomic.Bool                    // the last Read has got nothing from the client
	touched atomic.Bool                    // a Read has returned data
}

// receive reads content until ctx ends. It calls cancel if nothing moves for too long.
func receive(ctx context.Context, cancel context.CancelCauseFunc, content io.Reader, limit int64) *incoming {
	in := &incoming{chunks: make(chan []byte), consumed: make(chan struct{}, 1), ended: ctx.Done()}
	in.watchdog = time.AfterFunc(patience, func() { cancel(errStalled) })
	go func() {
		defer close(in.chunks)
		if err := in.pump(content, limit); err != nil {
			in.failure.Store(errContent(err))
		}
	}()
	return in
}

func (in *incoming) pump(content io.Reader, limit int64) error {
	buffer := buffers.Get().(*[bufferSize]byte)
	for size := int64(0); ; {
		n, err := content.Read(buffer[:])
		if size += int64(n); size > limit {
			return errTooLarge(limit)
		}
		if n > 0 && !in.pass(buffer[:n]) {
			return errIncomplete // the buffer may still be in use
		}
		if err == io.EOF { // An error that wraps io.EOF is not the end.
			buffers.Put(buffer)
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// pass reports whether Read has consumed the chunk before the upload has ended.
func (in *incoming) pass(chunk []byte) bool {
	select {
	case in.chunks <- chunk:
	case <-in.ended:
		return false
	}
	select {
	case <-in.consumed:
		return true
	case <-in.ended:
		return false
	}
}

// Read implements io.Reader.
func (in *incoming) Read(p []byte) (int, error) { return attemptReader{in, in.ended}.Read(p) }

// blame returns a contentError if the client has caused an error of the attempt with that context.
func (in *incoming) blame(ctx context.Context, err error) error {
	stalled := errors.Is(context.Cause(ctx), errStalled)
	switch {
	case stalled && !in.waiting.Load():
		return fmt.Errorf("%w: %w", errStalled, err)
	case !in.waiting.Load():
		return err
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return contentError{errContent(errors.New("the upload has taken longer than its timeout policy or its deadline allows"))}
	case ctx.Err() != nil:
		return contentError{errContent(context.Cause(ctx))}
	case in.failure.Load() != nil:
		return contentError{in.failure.Load()}
	}
	return err
}

// attemptReader reads the content until an attempt has ended.
type attemptReader struct {
	in    *incoming
	ended <-chan struct{}
}

func (r attemptReader) Read(p []byte) (int, error) {
	in := r.in
	if len(in.rest) == 0 {
		in.waiting.Store(true)
		select {
		case in.rest = <-in.chunks:
		case <-r.ended:
			return 0, errIncomplete
		}
		if in.rest == nil && in.failure.Load() != nil {
			return 0, errIncomplete
		}
		in.waiting.Store(false)
		in.watchdog.Reset(patience)
		if in.rest == nil {
			return 0, io.EOF
		}
	}
	n := copy(p, in.rest)
	in.touched.Store(true)
	if in.rest = in.rest[n:]; len(in.rest) == 0 {
		in.consumed <- struct{}{}
	}
	return n, nil
}
