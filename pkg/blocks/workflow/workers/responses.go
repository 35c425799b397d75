package workers

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// This file reads the responses of workers, also those that gRPC would refuse unread.
//
// A worker sends each response once, so a refused one would leave its task open for ever. Text that is not UTF-8 is
// repaired. A response that is too large or malformed is replaced by one that says so, and the worker gets an error.

// The replacement for the response to a turn completes the workflow as STALLED, with a failure of one of these types.
const (
	ResponseTooLarge  = "AnswerTooLarge"
	MalformedResponse = "AnswerMalformed"
)

// AdmitResponse waits until an activity's result of size bytes may be read, or fails when ctx ends. done is called when the
// service has handled the result.
type AdmitResponse func(ctx context.Context, size int) (done func(), err error)

// TolerantService returns a description of TaskHubSidecarService whose methods for responses read them with this package. limit
// is the size of the largest response, in bytes.
func TolerantService(service *grpc.ServiceDesc, limit int, admit AdmitResponse) *grpc.ServiceDesc {
	tolerant := *service
	tolerant.Methods = slices.Clone(service.Methods)
	for i, m := range tolerant.Methods {
		if slices.Contains([]string{"CompleteActivityTask", "CompleteWorkflowTask", "CompleteOrchestratorTask"}, m.MethodName) {
			tolerant.Methods[i].Handler = tolerate(m.Handler, limit, admit)
		}
	}
	return &tolerant
}

// tolerate changes only how a handler decodes. So a replacement passes the same checks as any response, such as that of
// the API token.
func tolerate(handler grpc.MethodHandler, limit int, admit AdmitResponse) grpc.MethodHandler {
	return func(server any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		var refusal error
		release := func() {}
		defer func() { release() }()
		res, err := handler(server, ctx, func(response any) error {
			body, size, err := receive(ctx, decode)
			if err != nil {
				return err
			}
			// The response to a turn never waits, because storing the earlier results may need it.
			if _, isResult := response.(*protos.ActivityResponse); isResult && size <= limit {
				done, err := admit(ctx, size)
				if err != nil {
					return status.FromContextError(err).Err()
				}
				release = done
			}
			refusal, err = read(body, size, limit, response.(proto.Message))
			return err
		}, intercept)
		if refusal != nil && status.Code(err) != codes.Unauthenticated {
			return nil, refusal
		}
		return res, err
	}
}

// read fills a response. refusal is for the worker if that is a replacement. err says that the call has broken off.
func read(body io.Reader, size, limit int, response proto.Message) (refusal, err error) {
	what := "the workflow's response"
	if _, ok := response.(*protos.ActivityResponse); ok {
		what = "the result of the activity"
	}
	if size > limit {
		if err := salvage(body, response); err != nil {
			return nil, err
		}
		replace(response, ResponseTooLarge, &TooLargeError{What: what, Size: size, Limit: limit})
		return status.Errorf(codes.ResourceExhausted, "grpc: received message larger than max (%d vs. %d): the limit is %s; raise it with --max-body-size",
			size, limit, quantity.Exact(int64(limit))), nil
	}
	// One large read lets gRPC open the stream's window for the whole response.
	buffer := bytes.NewBuffer(make([]byte, 0, min(size, defaults.MaxBodySize)+bytes.MinRead))
	if _, err := buffer.ReadFrom(body); err != nil {
		return nil, err
	}
	data := buffer.Bytes()
	malformed := proto.Unmarshal(data, response)
	if malformed == nil || proto.Unmarshal(repair(data, response.ProtoReflect().Descriptor(), maxDepth), response) == nil {
		return nil, nil
	}
	why := fmt.Errorf("%s cannot be decoded: update the SDK of the worker (%w)", what, malformed)
	err = salvage(bytes.NewReader(data), response)
	replace(response, MalformedResponse, why)
	return status.Error(codes.InvalidArgument, why.Error()), err
}

// replace makes a salvaged response say why it was not read.
func replace(response proto.Message, kind string, why error) {
	failure := &protos.TaskFailureDetails{ErrorType: kind, ErrorMessage: why.Error(), IsNonRetriable: true}
	switch res := response.(type) {
	case *protos.ActivityResponse:
		failure.ErrorType = "ActivityRefused" // as for every activity that the sidecar fails
		res.FailureDetails = failure
	case *protos.WorkflowResponse:
		res.Actions = []*protos.WorkflowAction{{WorkflowActionType: &protos.WorkflowAction_CompleteWorkflow{CompleteWorkflow: &protos.CompleteWorkflowAction{
			WorkflowStatus: protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED, FailureDetails: failure,
		}}}}
	}
}
