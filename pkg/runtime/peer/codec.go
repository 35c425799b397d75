package peer

import (
	"slices"

	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/proto" // the codec for everything else
	"google.golang.org/grpc/mem"
)

// Codec returns gRPC's protobuf codec, extended by the message types of this
// package. Servers that receive calls of other sidecars, or that proxy calls with
// Raw, need the option grpc.ForceServerCodecV2(peer.Codec()).
func Codec() encoding.CodecV2 { return codec{encoding.GetCodecV2("proto")} }

// message is a type that encodes and decodes itself.
type message interface {
	// encode returns the encoded message. gRPC frees the buffers.
	encode() mem.BufferSlice
	// decode reads a received message. It must take its own reference to buffers
	// that it keeps.
	decode(data mem.BufferSlice)
}

type codec struct{ encoding.CodecV2 }

func (c codec) Marshal(v any) (mem.BufferSlice, error) {
	if m, ok := v.(message); ok {
		return m.encode(), nil
	}
	if encoded, ok := v.(mem.BufferSlice); ok {
		return encoded, nil
	}
	return c.CodecV2.Marshal(v)
}

func (c codec) Unmarshal(data mem.BufferSlice, v any) error {
	if m, ok := v.(message); ok {
		m.decode(data)
		return nil
	}
	return c.CodecV2.Unmarshal(data, v)
}

// Raw is an encoded message of any type. A proxy receives it from one stream and
// sends it on another. It can be reused after it was sent.
type Raw struct {
	buffers mem.BufferSlice
}

// Len returns the size of the message, in bytes.
func (r *Raw) Len() int { return r.buffers.Len() }

// Clone returns a second reference to the message, because sending uses up the first one.
func (r *Raw) Clone() Raw {
	r.buffers.Ref()
	return Raw{slices.Clone(r.buffers)}
}

// Free releases a reference to the message that is not sent.
func (r *Raw) Free() {
	r.buffers.Free()
	r.buffers = nil
}

func (r *Raw) encode() mem.BufferSlice {
	b := r.buffers
	r.buffers = nil
	return b
}

func (r *Raw) decode(data mem.BufferSlice) {
	data.Ref()
	r.buffers = data
}

// unary is a message of a unary call: encoded is sent, received was received.
type unary struct {
	encoded  mem.BufferSlice
	received string
}

func (u *unary) encode() mem.BufferSlice {
	b := u.encoded
	u.encoded = nil
	return b
}

func (u *unary) decode(data mem.BufferSlice) { u.received = string(data.Materialize()) }

// pooled wraps an encoded message in a buffer that goes back to the pool.
func pooled(b *[]byte) mem.BufferSlice {
	return mem.BufferSlice{mem.NewBuffer(b, mem.DefaultBufferPool())}
}
