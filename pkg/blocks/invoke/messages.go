package invoke

import (
	"errors"
	"io"
	"sync"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/runtime/peer"
)

// minMessageCost is the minimum size that a buffered message counts as, in bytes, because it keeps a gRPC buffer in
// use.
const minMessageCost = 1 << 10

// messages buffers the request messages of a proxied gRPC call as attempts receive them, so that the next attempt
// can send them again. It is safe for concurrent use.
type messages struct {
	// receiving is held during RecvMsg. An attempt that has failed may still wait in one.
	receiving sync.Mutex
	source    grpc.ServerStream
	err       error         // of source
	ended     chan struct{} // closed when source has ended without an error

	mu      sync.Mutex
	room    int // for more messages, in bytes
	kept    []peer.Raw
	dropped bool // kept is incomplete
	current int  // the number of the last attempt
}

// sendTo sends the request from its beginning, until the caller or the app ends the call. If the request cannot be
// sent whole, it calls cancel. It does not block, and earlier attempts send no more.
func (r *messages) sendTo(out grpc.ClientStream, cancel func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.dropped {
		cancel()
		return
	}
	r.current++
	attempt := r.current
	go func() {
		for n := 0; ; n++ {
			m, err := r.get(attempt, n)
			switch {
			case errors.Is(err, io.EOF):
				_ = out.CloseSend() // never fails
				return
			case err != nil:
				cancel()
				return
			}
			// After an error, the app has ended the call, and its response has the status. Whether the first
			// message was the whole request still matters for a retry.
			if err := out.SendMsg(&m); err != nil && n > 0 {
				return
			}
		}
	}()
}

// get returns the message with the index n.
func (r *messages) get(attempt, n int) (peer.Raw, error) {
	if m, ok, err := r.getKept(attempt, n); ok || err != nil {
		return m, err
	}
	r.receiving.Lock()
	defer r.receiving.Unlock()
	m, ok, err := r.getKept(attempt, n) // an earlier attempt may have added it
	if ok || err != nil {
		return m, err
	}
	if r.err != nil {
		return m, r.err
	}
	switch r.err = r.source.RecvMsg(&m); {
	case r.err == nil:
		r.keep(attempt, &m)
	case errors.Is(r.err, io.EOF):
		close(r.ended)
	}
	return m, r.err
}

func (r *messages) getKept(attempt, n int) (m peer.Raw, ok bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if attempt != r.current {
		return m, false, errNotKept
	}
	if n >= len(r.kept) {
		return m, false, nil
	}
	return r.kept[n].Clone(), true, nil
}

func (r *messages) keep(attempt int, m *peer.Raw) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.room -= max(m.Len(), minMessageCost)
	// What a replaced attempt has received belongs to the current one, also beyond the limit.
	if r.dropped || attempt == r.current && r.room < 0 {
		r.drop()
		return
	}
	r.kept = append(r.kept, m.Clone())
}

// drop frees the kept messages. The caller holds mu.
func (r *messages) drop() {
	for i := range r.kept {
		r.kept[i].Free()
	}
	r.kept, r.dropped = nil, true
}

// state reports whether a new attempt would get the whole request, and how many messages of it have arrived.
func (r *messages) state() (whole bool, count int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.dropped, len(r.kept)
}

// finish signals that no attempt follows, so that the rest of the request is not kept.
func (r *messages) finish() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.room = 0
}

// close frees the messages at the end of the call.
func (r *messages) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current++
	r.drop()
}
