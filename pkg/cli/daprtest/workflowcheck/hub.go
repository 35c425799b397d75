package workflowcheck

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"path"
	"sync"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/google/uuid"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/history/workersdk"
)

// The reasons for which a worker is lost.
var (
	errHangs        = errors.New("the worker does not respond")
	errDisconnected = errors.New("the worker has disconnected")
)

// hub is the gRPC server that one start of the new code takes for its sidecar. It serves the worker itself, and passes
// all other calls to the real sidecar. That one never has a worker, so it can run no activity.
type hub struct {
	sidecar grpc.ClientConnInterface
	reads   *reads
	// alive ends when the worker is lost, and lose ends it.
	alive context.Context //nolint:containedctx // the life of the worker
	lose  context.CancelCauseFunc
	// connected is closed when a worker has asked for items. Its userAgent is valid from then on.
	connected chan struct{}
	userAgent string
	first     sync.Once
	items     chan *protos.WorkflowRequest

	mu sync.Mutex
	// turns has the turns that wait for a response, by instance id: responses have nothing else to tell them apart.
	turns map[string]*turn
}

type turn struct {
	response chan *protos.WorkflowResponse
	done     chan struct{}
}

func newHub(ctx context.Context, sidecar grpc.ClientConnInterface, r *reads) (*hub, *grpc.Server) {
	h := &hub{sidecar: sidecar, reads: r, connected: make(chan struct{}), items: make(chan *protos.WorkflowRequest), turns: make(map[string]*turn)}
	h.alive, h.lose = context.WithCancelCause(ctx)
	return h, grpc.NewServer(grpc.UnknownServiceHandler(h.serve), grpc.MaxRecvMsgSize(maxFile), grpc.WaitForHandlers(true))
}

// ask returns the worker's response to a request. An error means that the worker is lost.
func (h *hub) ask(req *protos.WorkflowRequest, timeout time.Duration) (*protos.WorkflowResponse, error) {
	t := h.begin(req.GetInstanceId())
	defer h.end(req.GetInstanceId(), t)
	timer := time.AfterFunc(timeout, func() { h.lose(errHangs) })
	defer timer.Stop()
	for items := h.items; ; items = nil {
		select {
		case items <- req:
		case response := <-t.response:
			return response, nil
		case <-h.alive.Done():
			return nil, context.Cause(h.alive)
		}
	}
}

// begin waits until no other turn has the id. A directory can have several histories of one instance.
func (h *hub) begin(id string) *turn {
	h.mu.Lock()
	defer h.mu.Unlock()
	for other := h.turns[id]; other != nil; other = h.turns[id] {
		h.mu.Unlock()
		<-other.done
		h.mu.Lock()
	}
	h.turns[id] = &turn{response: make(chan *protos.WorkflowResponse, 1), done: make(chan struct{})}
	return h.turns[id]
}

func (h *hub) end(id string, t *turn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.turns, id)
	close(t.done)
}

func (h *hub) serve(_ any, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	if path.Dir(method) != "/"+protos.TaskHubSidecarService_ServiceDesc.ServiceName {
		return h.forward(method, stream)
	}
	switch path.Base(method) {
	case "Hello":
		return unary(stream, func(*emptypb.Empty) proto.Message { return new(emptypb.Empty) })
	case "GetWorkItems":
		return h.sendItems(stream)
	case "CompleteWorkflowTask", "CompleteOrchestratorTask":
		return unary(stream, h.complete)
	// An app that starts a workflow when it comes up must not end with an error. Its instance never runs.
	case "StartInstance":
		return unary(stream, func(req *protos.CreateInstanceRequest) proto.Message {
			return &protos.CreateInstanceResponse{InstanceId: cmp.Or(req.GetInstanceId(), uuid.NewString())}
		})
	case "WaitForInstanceStart", "WaitForInstanceCompletion":
		<-stream.Context().Done()
		return stream.Context().Err()
	}
	return h.forward(method, stream)
}

func unary[T any](stream grpc.ServerStream, handle func(*T) proto.Message) error {
	req := new(T)
	if err := stream.RecvMsg(req); err != nil {
		return err
	}
	return stream.SendMsg(handle(req))
}

// sendItems serves the first worker. Others get nothing.
func (h *hub) sendItems(stream grpc.ServerStream) error {
	var items chan *protos.WorkflowRequest
	h.first.Do(func() {
		items, h.userAgent = h.items, workersdk.UserAgent(stream.Context())
		close(h.connected)
	})
	if items != nil {
		defer h.lose(errDisconnected)
	}
	for {
		select {
		case req := <-items:
			if err := stream.SendMsg(&protos.WorkItem{Request: &protos.WorkItem_WorkflowRequest{WorkflowRequest: req}}); err != nil {
				return err
			}
		case <-stream.Context().Done():
			return stream.Context().Err()
		}
	}
}

func (h *hub) complete(response *protos.WorkflowResponse) proto.Message {
	h.mu.Lock()
	defer h.mu.Unlock()
	if t := h.turns[response.GetInstanceId()]; t != nil && len(t.response) == 0 {
		t.response <- response
	}
	return new(protos.CompleteTaskResponse)
}

// forward passes a call of any kind to the sidecar. An Empty keeps all fields of a message as unknown ones.
func (h *hub) forward(method string, in grpc.ServerStream) error {
	md, _ := metadata.FromIncomingContext(in.Context())
	out, err := h.sidecar.NewStream(metadata.NewOutgoingContext(in.Context(), md),
		&grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method, grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err != nil {
		return err
	}
	go func() { // RecvMsg returns only after this handler has, so the handler cannot wait for it
		for m := new(emptypb.Empty); in.RecvMsg(m) == nil; m = new(emptypb.Empty) {
			h.reads.beforeGRPC(in.Context(), method, m.ProtoReflect().GetUnknown())
			if out.SendMsg(m) != nil {
				break
			}
		}
		_ = out.CloseSend() // always nil
	}()
	if header, err := out.Header(); err == nil {
		_ = in.SetHeader(header) // fails only after the first message
	}
	for {
		m := new(emptypb.Empty)
		if err := out.RecvMsg(m); err != nil {
			in.SetTrailer(out.Trailer())
			if errors.Is(err, io.EOF) {
				return nil
			}
			return err
		}
		if err := in.SendMsg(m); err != nil {
			return err
		}
	}
}
