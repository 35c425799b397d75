package direct

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer/wire"
)

// kind says what a frame contains.
type kind byte

const (
	kindHello   kind = iota + 1
	kindRequest      // an InternalInvokeRequest
	// kindResponse is an InternalInvokeResponse with the whole body. After kindBeginning, the rest of
	// the body follows in frames kindChunk until kindEnd.
	kindResponse
	kindBeginning
	kindChunk
	kindEnd
	// kindFailure is a google.rpc.Status: the call has failed.
	kindFailure
	// kindGoodbye means that the server closes the connection. It has not read a request that the client may
	// just have sent.
	kindGoodbye
	// kindTrailer may come before kindEnd, if the request asks for it. See wire.ReadsTrailer.
	kindTrailer
	// kindActorRequest is an InternalInvokeRequest for an actor. It has its own kind, because a sidecar without
	// actors would mistake it for a call of its app. Such a sidecar closes the connection instead.
	kindActorRequest
)

// frameHead is the size of the kind and the length before each frame.
const frameHead = 5

// firstRead is the largest frame that gets its memory before its data has arrived.
const firstRead = 64 << 10

var errFrameSize = errors.New("the message is too large: raise --max-body-size of both sidecars")

func readHead(in *bufio.Reader) (k kind, n int, err error) {
	head, err := in.Peek(frameHead)
	if err != nil {
		return 0, 0, err
	}
	k, n = kind(head[0]), int(binary.BigEndian.Uint32(head[1:]))
	_, err = in.Discard(frameHead)
	return k, n, err
}

// readFrame reads a frame of up to limit bytes.
func readFrame(in *bufio.Reader, limit int) (kind, []byte, error) {
	k, n, err := readHead(in)
	if err != nil {
		return 0, nil, err
	}
	if n > limit {
		return 0, nil, fmt.Errorf("%w: %d bytes, the limit is %d", errFrameSize, n, limit)
	}
	if n > firstRead {
		data, err := io.ReadAll(io.LimitReader(in, int64(n)))
		if err == nil && len(data) < n {
			err = io.ErrUnexpectedEOF
		}
		return k, data, err
	}
	data := make([]byte, n)
	_, err = io.ReadFull(in, data)
	return k, data, err
}

// writeFrame sends a buffer whose first frameHead bytes are free, and returns it to the pool.
func writeFrame(out io.Writer, k kind, b *[]byte) error {
	defer mem.DefaultBufferPool().Put(b)
	putHead(*b, k, len(*b)-frameHead)
	_, err := out.Write(*b)
	return err
}

func putHead(b []byte, k kind, n int) {
	b[0] = byte(k)
	binary.BigEndian.PutUint32(b[1:], uint32(n))
}

func writeBytes(out io.Writer, k kind, data []byte) error {
	b := wire.NewBuffer(frameHead, len(data))
	*b = append(*b, data...)
	return writeFrame(out, k, b)
}

func writeRequest(out io.Writer, r *app.Request) error {
	return writeFrame(out, kindRequest, wire.Request(frameHead, r, true))
}

func writeActorRequest(out io.Writer, a wire.Actor, r *app.Request) error {
	return writeFrame(out, kindActorRequest, wire.ActorRequest(frameHead, a, r))
}

func writeResponse(out io.Writer, k kind, r *app.Response) error {
	return writeFrame(out, k, wire.Response(frameHead, r, r.Data))
}

func writeFailure(out io.Writer, s *spb.Status) error {
	data, err := proto.Marshal(s)
	if err != nil {
		return err
	}
	return writeBytes(out, kindFailure, data)
}
