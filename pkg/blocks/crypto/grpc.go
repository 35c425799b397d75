package crypto

import (
	"bytes"
	"errors"
	"io"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
)

// Methods returns the gRPC methods.
func (b *Block) Methods() grpcapi.Methods {
	return grpcapi.Methods{Group: group, Server: rpc{block: b}, Names: []string{"EncryptAlpha1", "DecryptAlpha1"}}
}

// Methods returns the gRPC methods.
func (s Subtle) Methods() grpcapi.Methods {
	return grpcapi.Methods{Group: subtleGroup, ErrorCategory: group, Server: s, Names: []string{
		"SubtleGetKeyAlpha1", "SubtleEncryptAlpha1", "SubtleDecryptAlpha1", "SubtleWrapKeyAlpha1", "SubtleUnwrapKeyAlpha1",
		"SubtleSignAlpha1", "SubtleVerifyAlpha1",
	}}
}

// rpc implements the cryptography methods of the Dapr service.
type rpc struct {
	runtimev1.UnimplementedDaprServer
	block *Block
}

// EncryptAlpha1 implements runtimev1.DaprServer.
func (r rpc) EncryptAlpha1(stream runtimev1.Dapr_EncryptAlpha1Server) error {
	in, o, err := newReader[*runtimev1.EncryptRequest, *runtimev1.EncryptRequestOptions](stream)
	if err != nil {
		return err
	}
	opts := EncryptOptions{
		Component: o.GetComponentName(), KeyName: o.GetKeyName(), KeyWrapAlgorithm: o.GetKeyWrapAlgorithm(), Cipher: o.GetDataEncryptionCipher(),
		OmitKeyName: o.GetOmitDecryptionKeyName(), DecryptionKeyName: o.GetDecryptionKeyName(),
	}
	opts.names.key, opts.names.algorithm = "property 'keyName' in the options message", "property 'keyWrapAlgorithm' in the options message"
	return r.block.Encrypt(stream.Context(), opts, in, &writer{send: func(p *commonv1.StreamPayload) error {
		return stream.Send(&runtimev1.EncryptResponse{Payload: p})
	}})
}

// DecryptAlpha1 implements runtimev1.DaprServer.
func (r rpc) DecryptAlpha1(stream runtimev1.Dapr_DecryptAlpha1Server) error {
	in, o, err := newReader[*runtimev1.DecryptRequest, *runtimev1.DecryptRequestOptions](stream)
	if err != nil {
		return err
	}
	opts := DecryptOptions{Component: o.GetComponentName(), KeyName: o.GetKeyName()}
	return r.block.Decrypt(stream.Context(), opts, in, &writer{send: func(p *commonv1.StreamPayload) error {
		return stream.Send(&runtimev1.DecryptResponse{Payload: p})
	}})
}

// message is one message of a stream. Only the first one has options.
type message[O comparable] interface {
	GetOptions() O
	GetPayload() *commonv1.StreamPayload
}

// reader reads the payloads of the messages.
type reader[M message[O], O comparable] struct {
	recv func() (M, error)
	rest []byte
	next uint64 // sequence number
}

// newReader reads the first message and returns its options.
func newReader[M message[O], O comparable](stream interface {
	grpc.ServerStream
	Recv() (M, error)
}) (in *reader[M, O], options O, err error) {
	first, err := stream.Recv()
	var none O
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, none, err
	}
	if err != nil || first.GetOptions() == none {
		return nil, none, errBadRequest("first message does not contain the required options")
	}
	in = &reader[M, O]{recv: stream.Recv}
	return in, first.GetOptions(), in.take(first)
}

func (r *reader[M, O]) take(m M) error {
	payload := m.GetPayload()
	if payload == nil {
		return nil
	}
	if payload.GetSeq() != r.next {
		return errBadRequest("invalid sequence number received: %d (expected: %d)", payload.GetSeq(), r.next)
	}
	r.next++
	r.rest = payload.GetData()
	return nil
}

// Read implements io.Reader.
func (r *reader[M, O]) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		m, err := r.recv()
		if err != nil {
			return 0, err // io.EOF means that the client has sent everything
		}
		var none O
		if m.GetOptions() != none {
			return 0, errBadRequest("options found in non-leading message")
		}
		if err := r.take(m); err != nil {
			return 0, err
		}
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// writer sends each write as one message.
type writer struct {
	send func(*commonv1.StreamPayload) error
	next uint64 // sequence number
}

// Write implements io.Writer. It copies p, because gRPC can use a message after Send.
func (w *writer) Write(p []byte) (int, error) {
	err := w.send(&commonv1.StreamPayload{Data: bytes.Clone(p), Seq: w.next})
	w.next++
	return len(p), err
}
