package components

import (
	"context"
	"net"
	"net/http"
	"testing"

	"github.com/camunda/zeebe/clients/go/v8/pkg/pb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
)

// gateway is a mock of Zeebe.
type gateway struct {
	pb.UnimplementedGatewayServer
	jobs      chan *pb.ActivatedJob
	created   chan *pb.CreateProcessInstanceRequest
	completed chan *pb.CompleteJobRequest
	failed    chan *pb.FailJobRequest
}

func startGateway(t *testing.T) (*gateway, settings) {
	t.Helper()
	g := &gateway{
		jobs: make(chan *pb.ActivatedJob, 1), created: make(chan *pb.CreateProcessInstanceRequest, 1),
		completed: make(chan *pb.CompleteJobRequest, 1), failed: make(chan *pb.FailJobRequest, 1),
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer()
	pb.RegisterGatewayServer(server, g)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return g, settings{"gatewayAddr": listener.Addr().String(), "usePlainTextConnection": "true"}
}

func (g *gateway) ActivateJobs(_ *pb.ActivateJobsRequest, stream pb.Gateway_ActivateJobsServer) error {
	select {
	case job := <-g.jobs:
		return stream.Send(&pb.ActivateJobsResponse{Jobs: []*pb.ActivatedJob{job}})
	default:
		return nil
	}
}

func (g *gateway) CreateProcessInstance(_ context.Context, r *pb.CreateProcessInstanceRequest) (*pb.CreateProcessInstanceResponse, error) {
	g.created <- r
	return &pb.CreateProcessInstanceResponse{ProcessInstanceKey: 7}, nil
}

func (g *gateway) CompleteJob(_ context.Context, r *pb.CompleteJobRequest) (*pb.CompleteJobResponse, error) {
	g.completed <- r
	return new(pb.CompleteJobResponse), nil
}

func (g *gateway) FailJob(_ context.Context, r *pb.FailJobRequest) (*pb.FailJobResponse, error) {
	g.failed <- r
	return new(pb.FailJobResponse), nil
}

func TestZeebeCommand(t *testing.T) {
	t.Parallel()
	g, s := startGateway(t)
	b := openBinding(t, "bindings.zeebe.command", s)
	assert.JSONEq(t, `{"processInstanceKey": 7}`, b.call(t, "create-instance", `{"bpmnProcessId": "order", "variables": {"id": 1}}`, nil))
	created := next(t, g.created)
	assert.Equal(t, "order", created.GetBpmnProcessId())
	assert.JSONEq(t, `{"id": 1}`, created.GetVariables())
	b.call(t, "complete-job", `{"jobKey": 9007199254740993}`, nil) // the keys of the fifth partition are above 2^53
	assert.Equal(t, int64(9007199254740993), next(t, g.completed).GetJobKey())
	b.fails(t, "topology", "", nil, "Unimplemented")
}

func TestZeebeJobWorker(t *testing.T) {
	t.Parallel()
	g, s := startGateway(t)
	b := openBinding(t, "bindings.zeebe.jobworker", with(s, settings{"jobType": "pay", "pollInterval": "10ms"}))
	b.receive(t)
	work := func(status int, response string) {
		g.jobs <- &pb.ActivatedJob{Key: 7, Type: "pay", Retries: 3, Variables: `{"id":1}`, CustomHeaders: `{"currency":"EUR"}`}
		e := next(t, b.events)
		assert.JSONEq(t, `{"id": 1}`, e.body)
		assert.Equal(t, "7", e.header.Get("X-Zeebe-Job-Key"))
		assert.Equal(t, "EUR", e.header.Get("Currency"))
		e.respond(status, response)
	}
	work(http.StatusInternalServerError, "")
	assert.Equal(t, int32(2), next(t, g.failed).GetRetries())
	for response, variables := range (settings{"": `{}`, "OK": `{}`, `{"paid": true}`: `{"paid": true}`}) {
		work(http.StatusOK, response)
		assert.JSONEq(t, variables, next(t, g.completed).GetVariables(), response)
	}
}
