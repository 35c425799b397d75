package peer

import (
	"bytes"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/peer/wire"
)

// frame is a message of a gRPC stream.
type frame struct {
	encoded mem.BufferSlice // for a frame that is sent

	// For a received frame:
	memory    mem.Buffer
	wire.Part // its Data is valid until free
}

// chunkFrame returns a frame with only a payload. data is from the pool and goes
// back to it.
func chunkFrame(seq uint64, data *[]byte) *frame {
	head := wire.BeforeChunk(seq, len(*data))
	return &frame{encoded: mem.BufferSlice{mem.SliceBuffer(head), mem.NewBuffer(data, mem.DefaultBufferPool())}}
}

func (f *frame) encode() mem.BufferSlice {
	b := f.encoded
	f.encoded = nil
	return b
}

func (f *frame) decode(data mem.BufferSlice) {
	f.free()
	if len(data) == 1 {
		f.memory = data[0]
		f.memory.Ref()
	} else {
		f.memory = data.MaterializeToBuffer(mem.DefaultBufferPool())
	}
}

// free returns the memory of a received frame to the pool.
func (f *frame) free() {
	if f.memory != nil {
		f.memory.Free()
		f.memory, f.Data = nil, nil
	}
}

// clone returns a copy of the payload that stays valid after free.
func (f *frame) clone() []byte {
	if len(f.Data) == 0 {
		return nil
	}
	return bytes.Clone(f.Data)
}

// sequence is the expected sequence number of the next payload. The first one is 0.
type sequence uint64

// receive reads the next message of the stream into f and checks that it has a
// head if, and only if, it is the first one.
func (s *sequence) receive(stream receiver, f *frame, first bool) error {
	if err := stream.RecvMsg(f); err != nil {
		return err
	}
	switch err := f.Parse(f.memory.ReadOnlyData()); {
	case err != nil:
		return status.Error(codes.InvalidArgument, err.Error())
	case first && !f.HasHead:
		return status.Error(codes.InvalidArgument, "the first message of the stream has no metadata")
	case !first && f.HasHead:
		return status.Error(codes.InvalidArgument, "a message in the middle of the stream has metadata")
	case !first && !f.HasPayload:
		return status.Error(codes.InvalidArgument, "a message in the middle of the stream has no payload")
	case f.HasPayload && f.Seq != uint64(*s):
		return status.Errorf(codes.InvalidArgument, "the stream has a gap: expected payload %d, got %d", *s, f.Seq)
	case f.HasPayload:
		*s++
	}
	return nil
}

// receiver is a grpc.ClientStream or grpc.ServerStream.
type receiver interface{ RecvMsg(any) error }
