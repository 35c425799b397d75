package jobs

import (
	"context"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"

	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
)

// Methods returns the gRPC methods.
func (b *Block) Methods() grpcapi.Methods {
	return grpcapi.Methods{Group: group, ErrorCategory: errorCategory, Server: rpc{block: b}, Names: []string{
		"ScheduleJob", "GetJob", "ListJobs", "DeleteJob", "DeleteJobsByPrefix",
		"ScheduleJobAlpha1", "GetJobAlpha1", "ListJobsAlpha1", "DeleteJobAlpha1", "DeleteJobsByPrefixAlpha1",
	}}
}

// rpc implements the job methods of the Dapr service.
type rpc struct {
	runtimev1.UnimplementedDaprServer
	block *Block
}

// ScheduleJob implements runtimev1.DaprServer.
func (r rpc) ScheduleJob(ctx context.Context, in *runtimev1.ScheduleJobRequest) (*runtimev1.ScheduleJobResponse, error) {
	collapses, err := schedulerclient.CollapseRequested(ctx)
	if err != nil {
		return nil, err
	}
	return &runtimev1.ScheduleJobResponse{}, r.block.Schedule(ctx, Job{in.GetJob(), collapses}, in.GetOverwrite())
}

// GetJob implements runtimev1.DaprServer.
func (r rpc) GetJob(ctx context.Context, in *runtimev1.GetJobRequest) (*runtimev1.GetJobResponse, error) {
	job, err := r.block.Get(ctx, in.GetName())
	schedulerclient.ReportCollapse(ctx, job.CollapseMissed)
	return &runtimev1.GetJobResponse{Job: job.Job}, err
}

// ListJobs implements runtimev1.DaprServer.
func (r rpc) ListJobs(ctx context.Context, _ *runtimev1.ListJobsRequest) (*runtimev1.ListJobsResponse, error) {
	all, err := r.block.List(ctx, "")
	res := &runtimev1.ListJobsResponse{}
	for _, job := range all {
		res.Jobs = append(res.Jobs, job.Job)
	}
	return res, err
}

// DeleteJob implements runtimev1.DaprServer.
func (r rpc) DeleteJob(ctx context.Context, in *runtimev1.DeleteJobRequest) (*runtimev1.DeleteJobResponse, error) {
	return &runtimev1.DeleteJobResponse{}, r.block.Delete(ctx, in.GetName())
}

// DeleteJobsByPrefix implements runtimev1.DaprServer.
func (r rpc) DeleteJobsByPrefix(ctx context.Context, in *runtimev1.DeleteJobsByPrefixRequest) (*runtimev1.DeleteJobsByPrefixResponse, error) {
	return &runtimev1.DeleteJobsByPrefixResponse{}, r.block.DeleteByPrefix(ctx, in.GetNamePrefix())
}

// ScheduleJobAlpha1 implements runtimev1.DaprServer.
func (r rpc) ScheduleJobAlpha1(ctx context.Context, in *runtimev1.ScheduleJobRequest) (*runtimev1.ScheduleJobResponse, error) {
	return r.ScheduleJob(ctx, in)
}

// GetJobAlpha1 implements runtimev1.DaprServer.
func (r rpc) GetJobAlpha1(ctx context.Context, in *runtimev1.GetJobRequest) (*runtimev1.GetJobResponse, error) {
	return r.GetJob(ctx, in)
}

// ListJobsAlpha1 implements runtimev1.DaprServer.
func (r rpc) ListJobsAlpha1(ctx context.Context, _ *runtimev1.ListJobsRequestAlpha1) (*runtimev1.ListJobsResponseAlpha1, error) {
	res, err := r.ListJobs(ctx, nil)
	return &runtimev1.ListJobsResponseAlpha1{Jobs: res.GetJobs()}, err
}

// DeleteJobAlpha1 implements runtimev1.DaprServer.
func (r rpc) DeleteJobAlpha1(ctx context.Context, in *runtimev1.DeleteJobRequest) (*runtimev1.DeleteJobResponse, error) {
	return r.DeleteJob(ctx, in)
}

// DeleteJobsByPrefixAlpha1 implements runtimev1.DaprServer.
func (r rpc) DeleteJobsByPrefixAlpha1(ctx context.Context, in *runtimev1.DeleteJobsByPrefixRequestAlpha1) (*runtimev1.DeleteJobsByPrefixResponseAlpha1, error) {
	return &runtimev1.DeleteJobsByPrefixResponseAlpha1{}, r.block.DeleteByPrefix(ctx, in.GetNamePrefix())
}
