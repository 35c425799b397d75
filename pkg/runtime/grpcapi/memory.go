package grpcapi

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
	"github.com/hyperdapr/dapr/pkg/runtime/memory/budget"
)

// streamWindowFor returns the window of a stream for a memory limit, which may be 0. Each request that waits for memory
// fills its window, so a thousand of them take a quarter of the limit.
func streamWindowFor(limit int64) int64 {
	if limit == 0 {
		return streamWindow
	}
	return min(max(limit/4096, memory.LargeBody), streamWindow)
}

// pacingRegistrar registers services whose large requests wait for memory before they are read.
type pacingRegistrar struct {
	*Server
	// maxReceived is the size of the largest request that is read, in bytes.
	maxReceived int
}

// RegisterService implements grpc.ServiceRegistrar.
func (p pacingRegistrar) RegisterService(desc *grpc.ServiceDesc, impl any) {
	paced := *desc
	paced.Methods = slices.Clone(desc.Methods)
	for i, m := range desc.Methods {
		if m.MethodName == "InvokeActor" || m.MethodName == "InvokeService" { // a nested call would wait for its caller
			continue
		}
		paced.Methods[i].Handler = func(server any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			request := p.load.NewRequest(ctx)
			defer request.Close()
			return m.Handler(server, request, func(message any) error {
				err := p.receive(request, m.MethodName, decode, message)
				if errors.Is(err, admission.ErrBusy) {
					return p.refuse(request, "/"+desc.ServiceName+"/"+m.MethodName, message, err)
				}
				return err
			}, intercept)
		}
	}
	p.grpc.RegisterService(&paced, impl)
}

// refuse logs, counts and traces a refusal, and returns its status. A handler skips the interceptor if decoding fails.
func (p pacingRegistrar) refuse(request *admission.Request, fullMethod string, message any, refusal error) error {
	_, err := p.unary(request, message, &grpc.UnaryServerInfo{FullMethod: fullMethod}, func(context.Context, any) (any, error) { return nil, refusal })
	return err
}

// receive decodes a request into message, with the errors of the library's function decode. After an
// *admission.BusyError, message has at most its first field.
func (p pacingRegistrar) receive(request *admission.Request, method string, decode func(any) error, message any) error {
	body, err := OpenMessage(request)
	switch {
	case err != nil:
		return err
	case body == nil:
		err = decode(message)
		admission.AddBody(request, size(message))
		return err
	case body.Len() > p.maxReceived:
		return status.Errorf(codes.ResourceExhausted, "grpc: received message larger than max (%d vs. %d)", body.Len(), p.maxReceived)
	}
	length := int64(body.Len())
	admission.AddBody(request, int(min(length, streamWindowFor(p.load.Memory().Limit()))))
	if length < memory.LargeBody {
		return unmarshal(nil, body, message)
	}
	if _, err := p.takeToken(request); err != nil { // the interceptor refuses the call, which must reserve nothing
		return unmarshal(nil, body, message)
	}
	head := make([]byte, 256) // the first field names the component, if the request has one
	if _, err := io.ReadFull(body, head); err != nil {
		return err
	}
	name, nameSize := protowire.ConsumeString(head[1:])
	refusal := admission.Receive(request, memory.Requests, p.load.KindOf(method, name), length, func() int64 {
		err = unmarshal(head, body, message)
		return length
	})
	if refusal != nil {
		_ = encoding.GetCodecV2("proto").Unmarshal(mem.BufferSlice{mem.SliceBuffer(head[:max(1+nameSize, 0)])}, message)
		return refusal
	}
	return err
}

// unmarshal decodes a request of which head has been read.
func unmarshal(head []byte, body *MessageBody, message any) error {
	data, err := body.Next(body.Len())
	if err != nil {
		return err
	}
	defer data.Free()
	whole := data
	if head != nil {
		whole = append(mem.BufferSlice{mem.SliceBuffer(head)}, data...)
	}
	if err := encoding.GetCodecV2("proto").Unmarshal(whole, message); err != nil {
		return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v", err)
	}
	return nil
}

// releasedWhenSent returns an encoded response that keeps its permit until the transport has sent it. grpc-go queues a
// response of any size, and ends the call at once.
func releasedWhenSent(response any, permit *budget.Permit) any {
	message, _ := response.(proto.Message)
	data, err := proto.Marshal(message)
	if err != nil || mem.IsBelowBufferPoolingThreshold(cap(data)) {
		permit.Release()
		return response
	}
	// The transport does not free all buffers of a broken connection.
	return mem.BufferSlice{mem.NewBuffer(&data, releasingPool{release: time.AfterFunc(admission.MaxWait, permit.Release)})}
}

// releasingPool fires a timer when its only buffer is freed.
type releasingPool struct {
	mem.NopBufferPool
	release *time.Timer
}

// Put implements mem.BufferPool.
func (p releasingPool) Put(*[]byte) { p.release.Reset(0) }
