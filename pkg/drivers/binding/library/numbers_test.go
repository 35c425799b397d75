package library_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/camunda/zeebe/clients/go/v8/pkg/pb"
	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/metadata"
	"github.com/sendgrid/rest"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/drivers/binding/library"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// exact has numbers that a float64 would round.
const exact = `{"id":9007199254740993,"prices":[0.12345678901234567890123]}`

func initialize(t *testing.T, driver binding.Driver, settings map[string]string) {
	t.Helper()
	require.NoError(t, driver.Init(t.Context(), bindings.Metadata{Base: metadata.Base{Properties: settings}}))
	t.Cleanup(func() { require.NoError(t, driver.Close()) })
}

func TestDynamoDBKeepsNumbers(t *testing.T) {
	bodies := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		bodies <- string(body)
		_, _ = io.WriteString(w, "{}")
	}))
	defer server.Close()
	b := library.NewDynamoDB(telemetry.ForDriver(telemetry.Discard()))
	initialize(t, b, map[string]string{"endpoint": server.URL, "region": "us-east-1", "accessKey": "any", "secretKey": "any", "table": "orders"})
	_, err := b.Invoke(t.Context(), &bindings.InvokeRequest{Operation: "create", Data: []byte(exact)})
	require.NoError(t, err)
	require.JSONEq(t, `{"TableName":"orders","Item":{"id":{"N":"9007199254740993"},"prices":{"L":[{"N":"0.12345678901234567890123"}]}}}`, <-bodies)
	for _, data := range []string{"null", "7", "{} {}"} {
		_, err = b.Invoke(t.Context(), &bindings.InvokeRequest{Operation: "create", Data: []byte(data)})
		require.ErrorContains(t, err, "must be a JSON object")
	}
}

// mailRecorder is a transport that keeps the last request, and connects to nothing.
type mailRecorder struct{ body []byte }

func (m *mailRecorder) RoundTrip(r *http.Request) (_ *http.Response, err error) {
	m.body, err = io.ReadAll(r.Body)
	return &http.Response{StatusCode: http.StatusAccepted, Body: http.NoBody}, err
}

func TestSendGridKeepsNumbers(t *testing.T) {
	// The driver has no setting for the host.
	sent := new(mailRecorder)
	original := rest.DefaultClient.HTTPClient
	rest.DefaultClient.HTTPClient = &http.Client{Transport: sent}
	t.Cleanup(func() { rest.DefaultClient.HTTPClient = original })
	const key, standard = "dynamicTemplateData", `{"id":9007199254740995}`
	b := library.NewSendGrid(telemetry.ForDriver(telemetry.Discard()))
	initialize(t, b, map[string]string{"apiKey": "any", "emailFrom": "shop@example.com", "emailTo": "a@example.com", "subject": "Order", key: standard})
	send := func(data string) error {
		_, err := b.Invoke(t.Context(), &bindings.InvokeRequest{Operation: "create", Metadata: map[string]string{key: data}})
		return err
	}
	require.NoError(t, send(exact))
	require.Contains(t, string(sent.body), `"dynamic_template_data":`+exact)
	require.NoError(t, send(""))
	require.Contains(t, string(sent.body), `"dynamic_template_data":`+standard)
	require.ErrorContains(t, send("{} {}"), "not valid JSON")
}

// gateway is a mock of Zeebe that has one job, and reports the variables that it gets.
type gateway struct {
	pb.UnimplementedGatewayServer
	jobs      chan *pb.ActivatedJob
	variables chan string
}

func (g *gateway) ActivateJobs(_ *pb.ActivateJobsRequest, stream pb.Gateway_ActivateJobsServer) error {
	select {
	case job := <-g.jobs:
		return stream.Send(&pb.ActivateJobsResponse{Jobs: []*pb.ActivatedJob{job}})
	default:
		return nil
	}
}

func (g *gateway) CompleteJob(_ context.Context, r *pb.CompleteJobRequest) (*pb.CompleteJobResponse, error) {
	g.variables <- r.GetVariables()
	return new(pb.CompleteJobResponse), nil
}

func (g *gateway) CreateProcessInstanceWithResult(_ context.Context, r *pb.CreateProcessInstanceWithResultRequest) (*pb.CreateProcessInstanceWithResultResponse, error) {
	g.variables <- r.GetRequest().GetVariables()
	return new(pb.CreateProcessInstanceWithResultResponse), nil
}

func TestZeebeKeepsNumbers(t *testing.T) {
	g := &gateway{jobs: make(chan *pb.ActivatedJob, 1), variables: make(chan string, 10)}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer()
	pb.RegisterGatewayServer(server, g)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	log := telemetry.ForDriver(telemetry.Discard())
	settings := map[string]string{"gatewayAddr": listener.Addr().String(), "usePlainTextConnection": "true", "jobType": "pay"}

	commands := library.NewZeebeCommand(log)
	initialize(t, commands, settings)
	for operation, fields := range map[bindings.OperationKind]string{"complete-job": `"jobKey":7`, "create-instance": `"bpmnProcessId":"order","withResult":true`} {
		_, err := commands.Invoke(t.Context(), &bindings.InvokeRequest{Operation: operation, Data: []byte(`{` + fields + `,"variables":` + exact + `}`)})
		require.NoError(t, err)
		require.Equal(t, exact, <-g.variables, operation) //nolint:testifylint // JSONEq rounds large numbers
	}

	worker := library.NewZeebeJobWorker(log)
	initialize(t, worker, settings)
	g.jobs <- &pb.ActivatedJob{Key: 7, Type: "pay", Variables: exact, CustomHeaders: "{}"}
	require.NoError(t, worker.Read(t.Context(), func(_ context.Context, job *bindings.ReadResponse) ([]byte, error) { return job.Data, nil }))
	require.Equal(t, exact, <-g.variables) //nolint:testifylint // JSONEq rounds large numbers
}
