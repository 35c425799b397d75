package grpcapi

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
)

// This file tells a server the size of a unary request before that request is in memory. grpc-go has no public
// way to do that.

// transport is what the stream of grpc-go's server has beyond grpc.ServerTransportStream.
type transport interface {
	RecvCompress() string
	ReadMessageHeader(header []byte) error
	Read(n int) (mem.BufferSlice, error)
}

// MessageBody is the encoded request of a unary call. Until it is read, flow control holds most of it back in the client.
type MessageBody struct {
	stream transport
	left   int
}

// OpenMessage reads the size of the request in a method's handler. It returns nil for a compressed request, which the caller
// must leave to the library.
func OpenMessage(ctx context.Context) (*MessageBody, error) {
	stream, ok := grpc.ServerTransportStreamFromContext(ctx).(transport)
	if !ok || stream.RecvCompress() != "" && stream.RecvCompress() != "identity" {
		return nil, nil
	}
	var header [5]byte // a flag for compression, and the size
	if err := stream.ReadMessageHeader(header[:]); err != nil {
		return nil, brokenOff(err)
	}
	return &MessageBody{stream, int(min(binary.BigEndian.Uint32(header[1:]), math.MaxInt32))}, nil
}

// Len returns the number of unread bytes.
func (b *MessageBody) Len() int { return b.left }

// Next waits for the next n bytes, or for the rest if that is shorter. The caller frees the result.
func (b *MessageBody) Next(n int) (mem.BufferSlice, error) {
	data, err := b.stream.Read(min(n, b.left))
	b.left -= data.Len()
	return data, brokenOff(err)
}

// Read implements io.Reader.
func (b *MessageBody) Read(p []byte) (int, error) {
	if b.left == 0 {
		return 0, io.EOF
	}
	data, err := b.Next(len(p))
	defer data.Free()
	return data.CopyTo(p), err
}

func brokenOff(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return status.Error(codes.Internal, "the call has ended before its message")
	}
	return err
}
