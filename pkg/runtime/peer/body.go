package peer

import (
	"errors"
	"io"
	"net/http"
	"sync"

	"google.golang.org/grpc/mem"

	"github.com/hyperdapr/dapr/pkg/runtime/peer/wire"
)

// body is the part of a request or response body that follows the first message
// of a stream. Read and Close may be called at the same time.
type body struct {
	stream receiver
	seq    sequence
	stop   func() // ends the stream; nil on the server, where gRPC ends it
	// trailer gets the values that follow the body. If it is nil, they are dropped.
	trailer http.Header

	stopped sync.Once

	mu    sync.Mutex
	frame frame
	err   error
}

func (b *body) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.frame.Data) == 0 {
		if b.err == nil {
			b.err = b.next()
		}
		if b.err != nil {
			b.frame.free()
			return 0, b.err
		}
	}
	n := copy(p, b.frame.Data)
	b.frame.Data = b.frame.Data[n:]
	return n, nil
}

// next receives the next payload. io.EOF is the end of the body.
func (b *body) next() error {
	if err := b.seq.receive(b.stream, &b.frame, false); err != nil || len(b.frame.Data) > 0 {
		return err
	}
	return wire.ParseTrailer(b.frame.memory.ReadOnlyData(), b.trailer)
}

// Close ends the stream before it takes the lock, so that a waiting Read returns.
func (b *body) Close() error {
	if b.stop != nil {
		b.stopped.Do(b.stop)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.err == nil {
		b.err = errClosed
	}
	b.frame.free()
	return nil
}

var errClosed = errors.New("read on a closed body")

// sendBody sends a body in chunks, each as soon as it was read, and then its trailer. The first chunk
// has the sequence number seq.
func sendBody(stream interface{ SendMsg(any) error }, seq uint64, from io.Reader, trailer http.Header) error {
	for {
		b := mem.DefaultBufferPool().Get(wire.ChunkSize)
		n, err := from.Read(*b)
		*b = (*b)[:n]
		if n == 0 {
			mem.DefaultBufferPool().Put(b)
		} else {
			if err := stream.SendMsg(chunkFrame(seq, b)); err != nil {
				return err
			}
			seq++
		}
		if err == io.EOF {
			if wire.HasValues(trailer) {
				return stream.SendMsg(&frame{encoded: mem.BufferSlice{mem.SliceBuffer(wire.AfterChunks(seq, trailer))}})
			}
			return nil
		}
		if err != nil {
			return err
		}
	}
}
