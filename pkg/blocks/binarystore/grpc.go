package binarystore

import (
	"context"
	"errors"
	"io"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// chunkSize is the most content in one message of a download, in bytes.
const chunkSize = 32 << 10

var errOrder = errors.New("the first message of an upload must have initial_request, and all others a payload")

// Methods returns the gRPC methods.
func (b *Block) Methods() grpcapi.Methods {
	return grpcapi.Methods{
		Group: group,
		Added: []grpc.MethodDesc{proto119.Unary("DeleteBinaryFileAlpha1", b.deleteFile), proto119.Unary("ListBinaryFilesAlpha1", b.listFiles)},
		AddedStreams: []grpc.StreamDesc{
			{StreamName: "SetBinaryFileAlpha1", ClientStreams: true, Handler: b.setFile},
			{StreamName: "GetBinaryFileAlpha1", ServerStreams: true, Handler: b.getFile},
		},
	}
}

func (b *Block) setFile(_ any, stream grpc.ServerStream) error {
	first := new(proto119.SetBinaryFileRequestAlpha1)
	if err := receiveFirst(stream, first); err != nil {
		return err
	}
	in := first.GetInitialRequest()
	if in == nil {
		return errMalformed(errOrder)
	}
	err := b.Set(stream.Context(), Upload{Store: in.GetComponentName(), Name: in.GetFileName(), Overwrite: in.GetOverwrite(), Content: &payloads{stream: stream}})
	if err != nil {
		return err
	}
	return stream.SendMsg(new(proto119.SetBinaryFileResponseAlpha1))
}

// receiveFirst drops a client that opens a stream and sends nothing. The end of the call interrupts RecvMsg.
func receiveFirst(stream grpc.ServerStream, message any) error {
	done := make(chan error, 1)
	go func() { done <- stream.RecvMsg(message) }()
	select {
	case err := <-done:
		if errors.Is(err, io.EOF) {
			return errMalformed(errors.New("the call has no message"))
		}
		return err
	case <-time.After(patience):
		return errContent(errStalled)
	}
}

// payloads reads the content of an upload.
type payloads struct {
	stream grpc.ServerStream
	next   uint64
	rest   []byte
}

func (p *payloads) Read(to []byte) (int, error) {
	for len(p.rest) == 0 {
		message := new(proto119.SetBinaryFileRequestAlpha1)
		if err := p.stream.RecvMsg(message); err != nil {
			return 0, err
		}
		payload := message.GetPayload()
		if payload == nil {
			return 0, errMalformed(errOrder)
		}
		if payload.GetSeq() != p.next {
			return 0, errSequence(payload.GetSeq(), p.next)
		}
		p.next++
		p.rest = payload.GetData()
	}
	n := copy(to, p.rest)
	p.rest = p.rest[n:]
	return n, nil
}

func (b *Block) getFile(_ any, stream grpc.ServerStream) error {
	in := new(proto119.GetBinaryFileRequestAlpha1)
	if err := receiveFirst(stream, in); err != nil {
		return err
	}
	file, err := b.Get(stream.Context(), in.GetComponentName(), in.GetFileName())
	if err != nil {
		return err
	}
	// Only the end of the call interrupts a SendMsg that waits for a silent client.
	done := make(chan error, 1)
	go func() {
		defer file.Close()
		_, err := io.CopyBuffer(&chunks{stream: stream}, file, make([]byte, chunkSize))
		done <- err
	}()
	select {
	case err := <-done:
		return err
	case <-file.stalled:
		return file.fail(errStalled)
	}
}

// chunks sends each Write as one message of a download.
type chunks struct {
	stream grpc.ServerStream
	next   uint64
}

func (c *chunks) Write(p []byte) (int, error) {
	payload := &commonv1.StreamPayload{Data: p, Seq: c.next}
	c.next++
	return len(p), c.stream.SendMsg(&proto119.GetBinaryFileResponseAlpha1{Payload: payload})
}

func (b *Block) deleteFile(ctx context.Context, in *proto119.DeleteBinaryFileRequestAlpha1) (*proto119.DeleteBinaryFileResponseAlpha1, error) {
	if err := b.Delete(ctx, in.GetComponentName(), in.GetFileName()); err != nil {
		return nil, err
	}
	return new(proto119.DeleteBinaryFileResponseAlpha1), nil
}

func (b *Block) listFiles(ctx context.Context, in *proto119.ListBinaryFilesRequestAlpha1) (*proto119.ListBinaryFilesResponseAlpha1, error) {
	page, err := b.List(ctx, Listing{Store: in.GetComponentName(), Prefix: in.GetPrefix(), PageSize: in.GetPageSize(), Token: in.GetContinuationToken()})
	if err != nil {
		return nil, err
	}
	out := &proto119.ListBinaryFilesResponseAlpha1{Warnings: page.Warnings, ContinuationToken: page.Next}
	for _, file := range page.Files {
		out.Files = append(out.Files, &proto119.BinaryFile{Name: file.Name, Size: file.Size})
	}
	return out, nil
}
