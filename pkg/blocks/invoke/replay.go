package invoke

import (
	"errors"
	"io"
	"sync"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// refusedWithin is an upper bound, in bytes, on how much of a request another sidecar receives before it refuses the
// request: the flow control of gRPC stops the sender after 1 MiB.
const refusedWithin = 2 << 20

// replay keeps what attempts have read of a streamed body, so that the next attempt can send it again.
// It never reads ahead, so the body remains a stream. It is safe for concurrent use.
type replay struct {
	// reading is held during a Read. An attempt that has failed may still wait in one.
	reading sync.Mutex
	source  io.Reader
	err     error // of source

	mu      sync.Mutex
	limit   int // in bytes
	kept    []byte
	dropped bool // kept is incomplete
	broken  bool // source has failed, so no attempt can send the whole body
	current *replayReader
}

var errNotKept = errors.New("the request body cannot be sent again")

func newReplay(req *app.Request, limit int) *replay {
	return &replay{source: req.Body, limit: limit, kept: make([]byte, 0, min(max(req.ContentLength, 0), refusedWithin))}
}

// reader returns the body from its beginning. Earlier readers fail from then on.
func (r *replay) reader() io.Reader {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current = &replayReader{replay: r, late: r.dropped}
	return r.current
}

// whole reports whether a new reader would get the whole body.
func (r *replay) whole() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.dropped && !r.broken
}

// finish signals that no attempt follows, so that the rest of the body is not kept.
func (r *replay) finish() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.limit = 0
}

type replayReader struct {
	*replay
	offset int  // in kept
	late   bool // the beginning of the body is lost
}

func (r *replayReader) Read(p []byte) (int, error) {
	if n, err := r.readKept(p); n > 0 || err != nil {
		return n, err
	}
	r.reading.Lock()
	defer r.reading.Unlock()
	if n, err := r.readKept(p); n > 0 || err != nil { // an earlier reader may have added some
		return n, err
	}
	if r.err != nil {
		return 0, r.err
	}
	var n int
	n, r.err = r.source.Read(p)
	r.keep(p[:n], r.err)
	return n, r.err
}

func (r *replayReader) readKept(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.current != r || r.late {
		return 0, errNotKept
	}
	n := copy(p, r.kept[r.offset:])
	r.offset += n
	return n, nil
}

func (r *replayReader) keep(data []byte, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.broken = err != nil && !errors.Is(err, io.EOF)
	// What a replaced reader has read belongs to the current one, also beyond the limit.
	if r.dropped || r.current == r && len(r.kept)+len(data) > r.limit {
		r.kept, r.offset, r.dropped = nil, 0, true
		return
	}
	r.kept = append(r.kept, data...)
	r.offset += len(data)
}
