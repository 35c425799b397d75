package workflow

import (
	"cmp"
	"context"
	"strings"
	"unicode"
	"unicode/utf8"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
)

const (
	// maxIDLength limits the id of an instance that the management API starts, in characters.
	maxIDLength = 64
	// statusPrefix begins the names of the statuses in the messages of the SDKs.
	statusPrefix = "ORCHESTRATION_STATUS_"
)

// Methods returns the gRPC methods of the management API.
func (b *Block) Methods() grpcapi.Methods {
	m := grpcapi.Methods{Group: group, ErrorCategory: errorCategory, Server: management{block: b}, Check: b.checkKnown}
	for _, name := range []string{"Start", "Get", "RaiseEvent", "Pause", "Resume", "Terminate", "Purge"} {
		m.Names = append(m.Names, name+"WorkflowAlpha1", name+"WorkflowBeta1")
	}
	return m
}

// management implements the workflow methods of the Dapr service. The HTTP routes call them too. As in Dapr, the
// name of the component does not matter.
type management struct {
	runtimev1.UnimplementedDaprServer
	block *Block
}

// StartWorkflowBeta1 implements runtimev1.DaprServer.
func (m management) StartWorkflowBeta1(ctx context.Context, in *runtimev1.StartWorkflowRequest) (*runtimev1.StartWorkflowResponse, error) {
	req := &protos.CreateInstanceRequest{InstanceId: in.GetInstanceId(), Name: in.GetWorkflowName(), Input: payload(in.GetInput())}
	err := cmp.Or(checkNewID(req.GetInstanceId()), checkText("name of the workflow", req.GetName()), checkText("input", req.GetInput().GetValue()), copyTargetApp(req, in))
	if err != nil {
		return nil, err
	}
	if err := applyOptions(req, in.GetOptions()); err != nil {
		return nil, err
	}
	m.block.spelling.Check(in.GetOptions())
	if err := m.block.create(ctx, req); err != nil {
		return nil, starting.fail(req.GetName(), err)
	}
	return &runtimev1.StartWorkflowResponse{InstanceId: req.GetInstanceId()}, nil
}

func checkNewID(id string) error {
	if utf8.RuneCountInString(id) > maxIDLength {
		return errInvalid("ERR_INSTANCE_ID_TOO_LONG", "workflow instance ID exceeds the max length of %d characters", maxIDLength)
	}
	if !isPlainName(id) {
		return errInvalid("ERR_INSTANCE_ID_INVALID", "workflow instance ID '%s' is invalid: only alphanumeric and underscore characters are allowed", id)
	}
	return nil
}

func isPlainName(name string) bool {
	return !strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '_' && r != '-' })
}

// payload returns nil for no data.
func payload(data []byte) *wrapperspb.StringValue {
	if len(data) == 0 {
		return nil
	}
	return wrapperspb.String(string(data))
}

// GetWorkflowBeta1 implements runtimev1.DaprServer. For an unknown instance, the response has only the id.
func (m management) GetWorkflowBeta1(ctx context.Context, in *runtimev1.GetWorkflowRequest) (*runtimev1.GetWorkflowResponse, error) {
	req, res := &protos.GetInstanceRequest{InstanceId: in.GetInstanceId()}, &runtimev1.GetWorkflowResponse{InstanceId: in.GetInstanceId()}
	if err := copyTargetApp(req, in); err != nil {
		return nil, err
	}
	s, err := m.block.get(ctx, req)
	if isNotFound(err) {
		return res, nil
	}
	if err != nil {
		return nil, getting.fail(in.GetInstanceId(), err)
	}
	res.WorkflowName, res.RuntimeStatus = s.GetName(), statusName(s.GetWorkflowStatus())
	res.CreatedAt, res.LastUpdatedAt, res.Properties = s.GetCreatedTimestamp(), s.GetLastUpdatedTimestamp(), make(map[string]string)
	failure := s.GetFailureDetails()
	for name, value := range map[string]string{
		"input": s.GetInput().GetValue(), "output": s.GetOutput().GetValue(), "custom_status": s.GetCustomStatus().GetValue(),
		"failure.error_type": failure.GetErrorType(), "failure.error_message": failure.GetErrorMessage(), "failure.stack_trace": failure.GetStackTrace().GetValue(),
	} {
		if value != "" {
			res.Properties["dapr.workflow."+name] = value
		}
	}
	return res, nil
}

func statusName(s protos.OrchestrationStatus) string {
	return strings.TrimPrefix(s.String(), statusPrefix)
}

// RaiseEventWorkflowBeta1 implements runtimev1.DaprServer.
func (m management) RaiseEventWorkflowBeta1(ctx context.Context, in *runtimev1.RaiseEventWorkflowRequest) (*emptypb.Empty, error) {
	req := &protos.RaiseEventRequest{InstanceId: in.GetInstanceId(), Name: in.GetEventName(), Input: payload(in.GetEventData())}
	if err := cmp.Or(checkText("name of the event", req.GetName()), checkText("data of the event", req.GetInput().GetValue())); err != nil {
		return nil, err
	}
	return change(ctx, raising, in, req, m.block.raise)
}

// change runs the request of the SDKs' service that stands for one of the management API.
func change[R instanceRequest](ctx context.Context, o operation, in proto.Message, req R, run func(context.Context, R) error) (*emptypb.Empty, error) {
	if err := copyTargetApp(req, in); err != nil {
		return nil, err
	}
	return new(emptypb.Empty), o.fail(req.GetInstanceId(), run(ctx, req))
}

// PauseWorkflowBeta1 implements runtimev1.DaprServer.
func (m management) PauseWorkflowBeta1(ctx context.Context, in *runtimev1.PauseWorkflowRequest) (*emptypb.Empty, error) {
	return change(ctx, pausing, in, &protos.SuspendRequest{InstanceId: in.GetInstanceId()}, m.block.suspend)
}

// ResumeWorkflowBeta1 implements runtimev1.DaprServer.
func (m management) ResumeWorkflowBeta1(ctx context.Context, in *runtimev1.ResumeWorkflowRequest) (*emptypb.Empty, error) {
	return change(ctx, resuming, in, &protos.ResumeRequest{InstanceId: in.GetInstanceId()}, m.block.resume)
}

// TerminateWorkflowBeta1 implements runtimev1.DaprServer.
func (m management) TerminateWorkflowBeta1(ctx context.Context, in *runtimev1.TerminateWorkflowRequest) (*emptypb.Empty, error) {
	return change(ctx, terminating, in, &protos.TerminateRequest{InstanceId: in.GetInstanceId(), Recursive: true}, m.block.terminate)
}

// PurgeWorkflowBeta1 implements runtimev1.DaprServer.
func (m management) PurgeWorkflowBeta1(ctx context.Context, in *runtimev1.PurgeWorkflowRequest) (*emptypb.Empty, error) {
	req := &protos.PurgeInstancesRequest{Request: &protos.PurgeInstancesRequest_InstanceId{InstanceId: in.GetInstanceId()}, Recursive: true}
	return change(ctx, purging, in, req, func(ctx context.Context, req *protos.PurgeInstancesRequest) error {
		_, err := m.block.purge(ctx, req)
		return err
	})
}

// StartWorkflowAlpha1 implements runtimev1.DaprServer.
func (m management) StartWorkflowAlpha1(ctx context.Context, in *runtimev1.StartWorkflowRequest) (*runtimev1.StartWorkflowResponse, error) {
	return m.StartWorkflowBeta1(ctx, in)
}

// GetWorkflowAlpha1 implements runtimev1.DaprServer.
func (m management) GetWorkflowAlpha1(ctx context.Context, in *runtimev1.GetWorkflowRequest) (*runtimev1.GetWorkflowResponse, error) {
	return m.GetWorkflowBeta1(ctx, in)
}

// RaiseEventWorkflowAlpha1 implements runtimev1.DaprServer.
func (m management) RaiseEventWorkflowAlpha1(ctx context.Context, in *runtimev1.RaiseEventWorkflowRequest) (*emptypb.Empty, error) {
	return m.RaiseEventWorkflowBeta1(ctx, in)
}

// PauseWorkflowAlpha1 implements runtimev1.DaprServer.
func (m management) PauseWorkflowAlpha1(ctx context.Context, in *runtimev1.PauseWorkflowRequest) (*emptypb.Empty, error) {
	return m.PauseWorkflowBeta1(ctx, in)
}

// ResumeWorkflowAlpha1 implements runtimev1.DaprServer.
func (m management) ResumeWorkflowAlpha1(ctx context.Context, in *runtimev1.ResumeWorkflowRequest) (*emptypb.Empty, error) {
	return m.ResumeWorkflowBeta1(ctx, in)
}

// TerminateWorkflowAlpha1 implements runtimev1.DaprServer.
func (m management) TerminateWorkflowAlpha1(ctx context.Context, in *runtimev1.TerminateWorkflowRequest) (*emptypb.Empty, error) {
	return m.TerminateWorkflowBeta1(ctx, in)
}

// PurgeWorkflowAlpha1 implements runtimev1.DaprServer.
func (m management) PurgeWorkflowAlpha1(ctx context.Context, in *runtimev1.PurgeWorkflowRequest) (*emptypb.Empty, error) {
	return m.PurgeWorkflowBeta1(ctx, in)
}
