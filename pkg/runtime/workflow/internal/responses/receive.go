package responses

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

// transport is what the stream of grpc-go's server has beyond grpc.ServerTransportStream. The library's own way to
// receive shows no byte of a message that is over its limit, so that nobody could tell which task has failed.
type transport interface {
	RecvCompress() string
	ReadMessageHeader(header []byte) error
	Read(n int) (mem.BufferSlice, error)
}

// receive returns the encoded request of a unary call, and its size. decode is the library's way, which is left for
// compressed requests.
func receive(ctx context.Context, decode func(any) error) (io.Reader, int, error) {
	stream, ok := grpc.ServerTransportStreamFromContext(ctx).(transport)
	if !ok || stream.RecvCompress() != "" && stream.RecvCompress() != "identity" {
		var whole emptypb.Empty // keeps all fields as unknown ones
		err := decode(&whole)
		data := whole.ProtoReflect().GetUnknown()
		return bytes.NewReader(data), len(data), err
	}
	var header [5]byte // a flag for compression, and the size
	if err := stream.ReadMessageHeader(header[:]); err != nil {
		return nil, 0, brokenOff(err)
	}
	size := int(min(binary.BigEndian.Uint32(header[1:]), math.MaxInt32))
	return &body{stream, size}, size, nil
}

// body reads a message as it arrives.
type body struct {
	stream transport
	left   int
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	if b.left == 0 {
		return 0, io.EOF
	}
	data, err := b.stream.Read(min(len(p), b.left))
	if err != nil {
		return 0, brokenOff(err)
	}
	defer data.Free()
	b.left -= data.Len()
	return data.CopyTo(p), nil
}

func brokenOff(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return status.Error(codes.Internal, "the call has ended before its message")
	}
	return err
}
