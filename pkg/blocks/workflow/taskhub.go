package workflow

import (
	"context"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/history/workersdk"
	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// Services returns the service that the workflow SDKs call.
func (b *Block) Services() []grpcapi.Service {
	return []grpcapi.Service{{
		TooLarge: b.pool.Refused,
		Check:    b.checkKnown,
		Desc:     workers.TolerantService(&protos.TaskHubSidecarService_ServiceDesc, b.o.MaxBodySize, b.activities.AdmitResult), Server: taskHub{block: b}, Group: group,
		// Each call of a worker would begin a trace of its own.
		Untraced: []string{"Hello", "GetWorkItems", "CompleteActivityTask", "CompleteWorkflowTask", "CompleteOrchestratorTask"},
	}}
}

// taskHub implements TaskHubSidecarService.
type taskHub struct {
	protos.UnimplementedTaskHubSidecarServiceServer
	block *Block
}

// Hello implements protos.TaskHubSidecarServiceServer.
func (taskHub) Hello(context.Context, *emptypb.Empty) (*emptypb.Empty, error) {
	return new(emptypb.Empty), nil
}

// GetWorkItems implements protos.TaskHubSidecarServiceServer.
func (h taskHub) GetWorkItems(req *protos.GetWorkItemsRequest, stream protos.TaskHubSidecarService_GetWorkItemsServer) error {
	h.block.expectWorker(stream.Context())
	return h.block.pool.Serve(req, stream)
}

// CompleteActivityTask implements protos.TaskHubSidecarServiceServer.
func (h taskHub) CompleteActivityTask(ctx context.Context, res *protos.ActivityResponse) (*protos.CompleteTaskResponse, error) {
	if err := h.block.mayComplete(); err != nil {
		return nil, err
	}
	return new(protos.CompleteTaskResponse), h.block.activities.CompleteActivity(ctx, res)
}

// CompleteWorkflowTask implements protos.TaskHubSidecarServiceServer.
func (h taskHub) CompleteWorkflowTask(ctx context.Context, res *protos.WorkflowResponse) (*protos.CompleteTaskResponse, error) {
	if err := h.block.mayComplete(); err != nil {
		return nil, err
	}
	return new(protos.CompleteTaskResponse), h.block.activities.CompleteWorkflow(ctx, res)
}

// mayComplete keeps a response from being offered to other replicas, which only placement knows.
func (b *Block) mayComplete() error {
	if b.o.Actors.Placement() == nil {
		return b.usable(services)
	}
	return nil
}

// CompleteOrchestratorTask is the name under which all SDKs but that for Go call CompleteWorkflowTask.
func (h taskHub) CompleteOrchestratorTask(ctx context.Context, res *protos.WorkflowResponse) (*protos.CompleteTaskResponse, error) {
	return h.CompleteWorkflowTask(ctx, res)
}

// StartInstance implements protos.TaskHubSidecarServiceServer.
func (h taskHub) StartInstance(ctx context.Context, req *protos.CreateInstanceRequest) (*protos.CreateInstanceResponse, error) {
	if err := checkOrderingKey(req.GetTags()[workflowkey.OrderingTag]); err != nil {
		return nil, err
	}
	err := h.block.create(ctx, req)
	return &protos.CreateInstanceResponse{InstanceId: req.GetInstanceId()}, err
}

// GetInstance implements protos.TaskHubSidecarServiceServer.
func (h taskHub) GetInstance(ctx context.Context, req *protos.GetInstanceRequest) (*protos.GetInstanceResponse, error) {
	s, err := h.block.get(ctx, req)
	return instanceResponse(ctx, req, s, err)
}

// WaitForInstanceStart implements protos.TaskHubSidecarServiceServer.
func (h taskHub) WaitForInstanceStart(ctx context.Context, req *protos.GetInstanceRequest) (*protos.GetInstanceResponse, error) {
	return h.wait(ctx, req, engine.OnceStarted)
}

// WaitForInstanceCompletion implements protos.TaskHubSidecarServiceServer.
func (h taskHub) WaitForInstanceCompletion(ctx context.Context, req *protos.GetInstanceRequest) (*protos.GetInstanceResponse, error) {
	return h.wait(ctx, req, engine.OnceEnded)
}

func (h taskHub) wait(ctx context.Context, req *protos.GetInstanceRequest, when engine.When) (*protos.GetInstanceResponse, error) {
	h.block.standby.waiters.Add(1)
	defer h.block.standby.waiters.Add(-1)
	var s *protos.WorkflowState
	err := h.block.about(ctx, req, "", ownerOptional, func(ctx context.Context) (err error) {
		s, err = h.block.engine.Describe(ctx, req, when)
		return err
	})
	return instanceResponse(ctx, req, s, err)
}

func instanceResponse(ctx context.Context, req *protos.GetInstanceRequest, s *protos.WorkflowState, err error) (*protos.GetInstanceResponse, error) {
	switch {
	case isNotFound(err):
		return new(protos.GetInstanceResponse), nil
	case err != nil:
		return nil, err
	case !req.GetGetInputsAndOutputs():
		s.Input, s.Output, s.CustomStatus, s.FailureDetails = nil, nil, nil, nil
	}
	isStalled := s.GetWorkflowStatus() == protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED
	if isStalled && workersdk.Of(workersdk.UserAgent(ctx)).RejectsStalled {
		// Like a running instance, a stalled one has started and has not ended.
		s.WorkflowStatus = protos.OrchestrationStatus_ORCHESTRATION_STATUS_RUNNING
	}
	return &protos.GetInstanceResponse{Exists: true, WorkflowState: s}, nil
}

// RaiseEvent implements protos.TaskHubSidecarServiceServer.
func (h taskHub) RaiseEvent(ctx context.Context, req *protos.RaiseEventRequest) (*protos.RaiseEventResponse, error) {
	return new(protos.RaiseEventResponse), h.block.raise(ctx, req)
}

// SuspendInstance implements protos.TaskHubSidecarServiceServer.
func (h taskHub) SuspendInstance(ctx context.Context, req *protos.SuspendRequest) (*protos.SuspendResponse, error) {
	return new(protos.SuspendResponse), h.block.suspend(ctx, req)
}

// ResumeInstance implements protos.TaskHubSidecarServiceServer.
func (h taskHub) ResumeInstance(ctx context.Context, req *protos.ResumeRequest) (*protos.ResumeResponse, error) {
	return new(protos.ResumeResponse), h.block.resume(ctx, req)
}

// TerminateInstance implements protos.TaskHubSidecarServiceServer.
func (h taskHub) TerminateInstance(ctx context.Context, req *protos.TerminateRequest) (*protos.TerminateResponse, error) {
	return new(protos.TerminateResponse), h.block.terminate(ctx, req)
}

// PurgeInstances implements protos.TaskHubSidecarServiceServer. The SDKs take a count of 0 for an unknown instance.
func (h taskHub) PurgeInstances(ctx context.Context, req *protos.PurgeInstancesRequest) (*protos.PurgeInstancesResponse, error) {
	if req.GetPurgeInstanceFilter() != nil {
		return nil, status.Error(codes.Unimplemented, "a purge takes one instance ID, and no filter: use `dapr workflow purge` with its filters, or a retention policy")
	}
	count, err := h.block.purge(ctx, req)
	if err != nil && !isNotFound(err) {
		return nil, err
	}
	return &protos.PurgeInstancesResponse{DeletedInstanceCount: int32(count), IsComplete: wrapperspb.Bool(true)}, nil
}

// RerunWorkflowFromEvent implements protos.TaskHubSidecarServiceServer.
func (h taskHub) RerunWorkflowFromEvent(ctx context.Context, req *protos.RerunWorkflowFromEventRequest) (*protos.RerunWorkflowFromEventResponse, error) {
	id, err := h.block.rerun(ctx, req)
	return &protos.RerunWorkflowFromEventResponse{NewInstanceID: id}, err
}

// ListInstanceIDs implements protos.TaskHubSidecarServiceServer.
func (h taskHub) ListInstanceIDs(ctx context.Context, req *protos.ListInstanceIDsRequest) (*protos.ListInstanceIDsResponse, error) {
	more := new(proto119.ListInstanceIDsRequest)
	if err := proto119.Read(req, more); err != nil {
		return nil, err
	}
	res := new(protos.ListInstanceIDsResponse)
	err := h.block.do(ctx, "", storeOnly, func(ctx context.Context) error {
		ids, next, err := h.block.records.IDsWithPrefix(ctx, more.GetInstanceIdPrefix(), int(req.GetPageSize()), req.GetContinuationToken())
		if res.InstanceIds = ids; next != "" {
			res.ContinuationToken = &next
		}
		return err
	})
	return res, err
}

// GetInstanceHistory implements protos.TaskHubSidecarServiceServer.
func (h taskHub) GetInstanceHistory(ctx context.Context, req *protos.GetInstanceHistoryRequest) (*protos.GetInstanceHistoryResponse, error) {
	if h.block.pool.HasTurn(req.GetInstanceId()) {
		admission.Begin(ctx) // A worker that is refused the history of its turn may fail the workflow.
	}
	instance, err := h.block.load(ctx, req.GetInstanceId())
	if err != nil {
		return nil, err
	}
	return &protos.GetInstanceHistoryResponse{Events: instance.History}, nil
}
