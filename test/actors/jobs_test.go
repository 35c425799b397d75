package actors

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// jobCall is a firing as an HTTP app gets it.
type jobCall struct {
	name, body string
	header     http.Header
}

// jobApp reports each firing, and then responds with the status that reply returns. reply may be nil.
func jobApp(reply func(r *http.Request) int) (http.Handler, <-chan jobCall) {
	calls := make(chan jobCall, 1000)
	mux := http.NewServeMux()
	mux.HandleFunc("POST /job/{name}", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		calls <- jobCall{r.PathValue("name"), string(body), r.Header}
		if reply != nil {
			w.WriteHeader(reply(r))
		}
	})
	return mux, calls
}

func scheduleJob(s *rig.Sidecar, name, body string) {
	s.T.Helper()
	a := s.Call(http.MethodPost, "/v1.0/jobs/"+url.PathEscape(name), body)
	require.Equal(s.T, http.StatusNoContent, a.Status, a.Body)
}

func jobNames(s *rig.Sidecar, query string) (names []string) {
	s.T.Helper()
	a := s.Call(http.MethodGet, "/v1.0/jobs"+query, "")
	require.Equal(s.T, http.StatusOK, a.Status, a.Body)
	var list struct{ Jobs []struct{ Name string } }
	require.NoError(s.T, json.Unmarshal([]byte(a.Body), &list))
	for _, job := range list.Jobs {
		names = append(names, job.Name)
	}
	return names
}

func waitNoJobs(s *rig.Sidecar) {
	s.T.Helper()
	s.Await("all jobs are done", func() bool { return len(jobNames(s, "")) == 0 })
}

func TestJobsPathsWithAnAppIDReachThatApp(t *testing.T) {
	t.Parallel()
	app := http.NewServeMux()
	for _, version := range []string{"/v1.0/", "/v1.0-alpha1/"} {
		app.HandleFunc(version, func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, r.URL.Path) })
	}
	s := rig.NewMachine(t).Start("shop", rig.Given{AppPort: rig.ServeApp(t, app)})
	s.WaitFor("/v1.0/healthz")
	for _, path := range []string{"/v1.0/jobs", "/v1.0/jobs/x", "/v1.0-alpha1/jobs/x"} {
		for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodDelete} {
			require.Equal(t, path, s.Call(method, path, "", "dapr-app-id: shop").Body, method)
		}
	}
}

func TestJobsAPI(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	s, other, ctx := m.Start("shop", rig.Given{}), m.Start("other", rig.Given{}), t.Context()
	scheduleJob(other, "a-1", `{"schedule":"@daily"}`)
	scheduleJob(s, "a-1", `{"schedule":"@daily","repeats":3,"due_time":"1h","ttl":"100h","data":{"n":1},"failurePolicy":{"drop":{}},"collapseMissed":true}`)
	s.WaitLog("the app gets no jobs, because it has no port")
	require.JSONEq(t, `{"name":"a-1","schedule":"@daily","repeats":3,"dueTime":"1h","ttl":"100h",
		"data":{"@type":"type.googleapis.com/google.protobuf.Value","value":{"n":1}},"failurePolicy":{"drop":{}},"collapseMissed":true}`,
		s.Call(http.MethodGet, "/v1.0-alpha1/jobs/a-1", "").Body)
	scheduleJob(s, "a-1", `{"schedule":"@weekly","overwrite":true}`)
	var header metadata.MD
	got, err := s.GetJob(ctx, &runtimev1.GetJobRequest{Name: "a-1"}, grpc.Header(&header))
	require.NoError(t, err)
	require.Empty(t, header.Get("dapr-collapse-missed"))
	require.Equal(t, "@weekly", got.GetJob().GetSchedule())

	for _, name := range []string{"a-2", "b-1", "c-1", "d-1"} {
		_, err := s.ScheduleJob(metadata.AppendToOutgoingContext(ctx, "dapr-collapse-missed", "true"), &runtimev1.ScheduleJobRequest{
			Job: &runtimev1.Job{Name: name, DueTime: proto.String("1h"), Data: &anypb.Any{TypeUrl: "own/Type", Value: []byte("hi")}},
		})
		require.NoError(t, err)
	}
	body := s.Call(http.MethodGet, "/v1.0/jobs/a-2", "").Body
	require.Contains(t, body, `"data":{"@type":"own/Type","value":"aGk="}`)
	require.Contains(t, body, `"collapseMissed":true`)
	_, err = s.GetJob(ctx, &runtimev1.GetJobRequest{Name: "a-2"}, grpc.Header(&header))
	require.NoError(t, err)
	require.Equal(t, []string{"true"}, header.Get("dapr-collapse-missed"))
	require.Equal(t, []string{"a-1", "a-2"}, jobNames(s, "?prefix=a-"))
	require.Equal(t, http.StatusBadRequest, s.Call(http.MethodDelete, "/v1.0/jobs", "").Status)
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodDelete, "/v1.0/jobs?prefix=a-", "").Status)
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodDelete, "/v1.0/jobs/b-1", "").Status)
	_, err = s.DeleteJob(ctx, &runtimev1.DeleteJobRequest{Name: "c-1"})
	require.NoError(t, err)
	list, err := s.ListJobs(ctx, &runtimev1.ListJobsRequest{})
	require.NoError(t, err)
	require.Len(t, list.GetJobs(), 1)
	_, err = s.DeleteJobsByPrefix(ctx, &runtimev1.DeleteJobsByPrefixRequest{})
	require.NoError(t, err)
	require.JSONEq(t, `{"jobs":[]}`, s.Call(http.MethodGet, "/v1.0/jobs", "").Body)
	require.Equal(t, []string{"a-1"}, jobNames(other, ""))
	require.Contains(t, s.Call(http.MethodGet, "/v1.0/metadata", "").Body, `"scheduler":{"connected_addresses":["local"]}`)
}

//nolint:staticcheck // SDKs use the deprecated names
func TestJobsAlphaNames(t *testing.T) {
	t.Parallel()
	s, ctx := rig.NewMachine(t).Start("shop", rig.Given{Config: `apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: c}
spec: {api: {denied: [{name: jobs, version: v1, protocol: grpc}, {name: jobs, version: v1alpha1, protocol: http}]}}
`}), t.Context()
	for _, name := range []string{"a", "b", "c"} {
		_, err := s.ScheduleJobAlpha1(ctx, &runtimev1.ScheduleJobRequest{Job: &runtimev1.Job{Name: name, DueTime: proto.String("1h")}})
		require.NoError(t, err)
	}
	_, err := s.DeleteJobAlpha1(ctx, &runtimev1.DeleteJobRequest{Name: "a"})
	require.NoError(t, err)
	_, err = s.DeleteJobsByPrefixAlpha1(ctx, &runtimev1.DeleteJobsByPrefixRequestAlpha1{NamePrefix: proto.String("b")})
	require.NoError(t, err)
	list, err := s.ListJobsAlpha1(ctx, &runtimev1.ListJobsRequestAlpha1{})
	require.NoError(t, err)
	require.Len(t, list.GetJobs(), 1)
	got, err := s.GetJobAlpha1(ctx, &runtimev1.GetJobRequest{Name: "c"})
	require.NoError(t, err)
	require.Equal(t, "1h", got.GetJob().GetDueTime())

	_, err = s.GetJob(ctx, &runtimev1.GetJobRequest{Name: "c"})
	require.Equal(t, codes.Unimplemented, status.Code(err))
	require.Equal(t, http.StatusNotFound, s.Call(http.MethodGet, "/v1.0-alpha1/jobs/c", "").Status)
	require.Equal(t, http.StatusOK, s.Call(http.MethodGet, "/v1.0/jobs/c", "").Status)
}

func TestJobsRefuseWrongInputInBothAPIs(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	s, alone := m.Start("shop", rig.Given{}), rig.StartSidecar(t, "alone", rig.Given{Home: m.Home})
	scheduleJob(s, "taken", `{"schedule":"@daily"}`)
	same := func(a rig.Answer, err error, httpStatus int, code codes.Code, errorCode, text string) {
		t.Helper()
		var body struct{ ErrorCode, Message string }
		require.NoError(t, json.Unmarshal([]byte(a.Body), &body), a.Body)
		require.Equal(t, httpStatus, a.Status, a.Body)
		require.Equal(t, "DAPR_SCHEDULER_"+errorCode, body.ErrorCode)
		require.Contains(t, body.Message, text)
		require.Equal(t, code, status.Code(err), a.Body)
		require.Equal(t, body.Message, status.Convert(err).Message())
	}
	for _, tt := range []struct {
		on              *rig.Sidecar
		name, schedule  string
		status          int
		code            codes.Code
		errorCode, text string
	}{
		{s, " ", "@daily", 400, codes.InvalidArgument, "JOB_NAME_EMPTY", "Name is empty"},
		{s, "a", "", 400, codes.InvalidArgument, "SCHEDULE_EMPTY", "Schedule is empty"},
		{s, "a/b", "@daily", 400, codes.InvalidArgument, "JOB_NAME", "without /"},
		{s, strings.Repeat("a", 505), "@daily", 400, codes.InvalidArgument, "SCHEDULE_JOB", "use a shorter name"},
		{s, "a", "* * * * *", 400, codes.InvalidArgument, "SCHEDULE_JOB", "schedule"},
		{s, "taken", "@daily", 409, codes.AlreadyExists, "SCHEDULE_JOB", "set overwrite to true"},
		{alone, "a", "@daily", 500, codes.FailedPrecondition, "SCHEDULE_JOB", `this sidecar has no scheduler: start the app with "dapr run"`},
	} {
		_, err := tt.on.ScheduleJob(t.Context(), &runtimev1.ScheduleJobRequest{Job: &runtimev1.Job{Name: tt.name, Schedule: &tt.schedule}})
		same(tt.on.Call(http.MethodPost, "/v1.0/jobs/"+url.PathEscape(tt.name), fmt.Sprintf(`{"schedule":%q}`, tt.schedule)), err, tt.status, tt.code, tt.errorCode, tt.text)
	}
	_, err := s.GetJob(t.Context(), &runtimev1.GetJobRequest{Name: "none"})
	same(s.Call(http.MethodGet, "/v1.0/jobs/none", ""), err, 500, codes.Internal, "GET_JOB", "job not found: none")
	for _, body := range []string{"", "[]", `{"name":"a","dueTime":"1s"}`, `{"dueTime":"1s","repeats":-1}`, `{"dueTime":"1s","collapseMissed":"yes"}`} {
		require.Equal(t, http.StatusBadRequest, s.Call(http.MethodPost, "/v1.0/jobs/a", body).Status, body)
	}
	require.Equal(t, []string{"taken"}, jobNames(s, ""))
}

func TestJobsReachAnHTTPApp(t *testing.T) {
	t.Parallel()
	var attempts, picks atomic.Int32
	app, calls := jobApp(func(r *http.Request) int {
		switch name := r.PathValue("name"); {
		case name == "picky" && picks.Add(1) > 1:
			return http.StatusNotFound
		case name == "flaky" && attempts.Add(1) < 3:
			return http.StatusInternalServerError
		}
		return http.StatusOK
	})
	s := rig.NewMachine(t).Start("shop", rig.Given{AppPort: rig.ServeApp(t, app), Env: []string{"APP_API_TOKEN=token"}})
	const odd = "a b|c%41é"
	scheduleJob(s, odd, `{"dueTime":"0s","data":{ "n": [1, "two"] }}`)
	call := rig.Next(t, calls)
	require.Equal(t, []string{odd, `{"n":[1,"two"]}`, "token"}, []string{call.name, call.body, call.header.Get("Dapr-Api-Token")})
	require.NotEmpty(t, call.header.Get("Traceparent"))

	text, err := anypb.New(wrapperspb.String("wrapped"))
	require.NoError(t, err)
	for want, data := range map[string]*anypb.Any{
		"wrapped": text, "": nil, "\nraw\n": {Value: []byte("\nraw\n")}, `{"plain":1}`: {TypeUrl: text.GetTypeUrl(), Value: []byte(`{"plain":1}`)},
	} {
		_, err := s.ScheduleJob(t.Context(), &runtimev1.ScheduleJobRequest{Job: &runtimev1.Job{Name: fmt.Sprint(len(want)), DueTime: proto.String("0s"), Data: data}})
		require.NoError(t, err)
		require.Equal(t, want, rig.Next(t, calls).body)
	}

	scheduleJob(s, "flaky", `{"dueTime":"0s","failurePolicy":{"constant":{"interval":"0s"}}}`)
	scheduleJob(s, "picky", `{"schedule":"@every 10ms","repeats":2}`)
	waitNoJobs(s)
	require.Len(t, calls, 5, "the 404 of a job that the app has handled is not retried")
	s.WaitLog("is dropped, because the app responds to POST /job/picky with 404")
	s.WaitMetric(`dapr_component_job_success_count{app_id="shop",namespace="",operation="job_trigger_op"} 7`)
	s.WaitMetric(`dapr_component_job_failure_count{app_id="shop",namespace="",operation="job_trigger_op"} 3`)
}

func TestAPostponedJobKeepsItsDefaultRetries(t *testing.T) {
	t.Parallel()
	const failures = 4 // Dapr's policy allows three retries
	var attempts atomic.Int32
	app, _ := jobApp(func(*http.Request) int {
		if attempts.Add(1) <= failures {
			return http.StatusInternalServerError
		}
		return http.StatusOK
	})
	s := rig.NewMachine(t).Start("shop", rig.Given{AppPort: rig.ServeApp(t, app)})
	scheduleJob(s, "refund", `{"dueTime":"1h"}`)
	read, err := s.GetJob(t.Context(), &runtimev1.GetJobRequest{Name: "refund"})
	require.NoError(t, err)
	read.Job.DueTime = new("0s")
	_, err = s.ScheduleJob(t.Context(), &runtimev1.ScheduleJobRequest{Job: read.GetJob(), Overwrite: true})
	require.NoError(t, err)
	waitNoJobs(s)
	require.EqualValues(t, failures+1, attempts.Load())
}

func TestJobsOfANewVersionPassTheOldReplica(t *testing.T) {
	t.Parallel()
	m := rig.NewMachine(t)
	oldApp, _ := jobApp(func(r *http.Request) int { // One route serves all jobs, as in most SDKs.
		if r.PathValue("name") == "sale" {
			return http.StatusOK
		}
		return http.StatusNotFound
	})
	old := m.Start("shop", rig.Given{AppPort: rig.ServeApp(t, oldApp)})
	scheduleJob(old, "sale", `{"dueTime":"0s"}`)
	waitNoJobs(old)
	scheduleJob(old, "refund-1", `{"dueTime":"0s"}`)
	scheduleJob(old, "refund-2", `{"dueTime":"0s","failurePolicy":{"drop":{}}}`)
	old.WaitLog("waits for a version of the app that handles it")
	old.Await("the jobs are a symptom", func() bool {
		return strings.Contains(old.Call(http.MethodGet, "/v1.0-alpha1/symptoms", "").Body, "waits, because the app has no handler")
	})

	newApp, calls := jobApp(nil)
	m.Start("shop", rig.Given{AppPort: rig.ServeApp(t, newApp)})
	require.ElementsMatch(t, []string{"refund-1", "refund-2"}, []string{rig.Next(t, calls).name, rig.Next(t, calls).name})
	waitNoJobs(old)
}

func TestJobWaitsForAGRPCAppWithItsHandler(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	refusals := make(chan codes.Code, 2)
	refusals <- codes.Unimplemented
	refusals <- codes.NotFound
	server := grpc.NewServer(grpc.UnaryInterceptor(func(ctx context.Context, in any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		if _, isJob := in.(*runtimev1.JobEventRequest); isJob && len(refusals) > 0 {
			return nil, status.Error(<-refusals, "no such job")
		}
		return handle(ctx, in)
	}))
	app := jobAlphaApp{calls: make(chan *runtimev1.JobEventRequest, 9)}
	runtimev1.RegisterAppCallbackAlphaServer(server, app)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	s := rig.NewMachine(t).Start("shop", rig.Given{AppPort: l.Addr().(*net.TCPAddr).Port, Args: []string{"--app-protocol", "grpc"}})
	scheduleJob(s, "refund", `{"dueTime":"0s","failurePolicy":{"drop":{}}}`)
	waitNoJobs(s)
	require.Len(t, app.calls, 1)
}

// jobAlphaApp is a gRPC app of an SDK that knows only the callback's older name.
type jobAlphaApp struct {
	runtimev1.UnimplementedAppCallbackAlphaServer
	calls chan *runtimev1.JobEventRequest
}

func (a jobAlphaApp) OnJobEventAlpha1(_ context.Context, in *runtimev1.JobEventRequest) (*runtimev1.JobEventResponse, error) {
	a.calls <- in
	return &runtimev1.JobEventResponse{}, nil
}

func TestJobsReachAGRPCApp(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	app, server := jobAlphaApp{calls: make(chan *runtimev1.JobEventRequest, 9)}, grpc.NewServer()
	runtimev1.RegisterAppCallbackAlphaServer(server, app)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	s := rig.NewMachine(t).Start("shop", rig.Given{AppPort: l.Addr().(*net.TCPAddr).Port, Args: []string{"--app-protocol", "grpc"}})
	scheduleJob(s, "tick", `{"schedule":"@every 10ms","repeats":2,"data":"text"}`)
	waitNoJobs(s)
	require.Len(t, app.calls, 2)
	call := rig.Next(t, app.calls)
	require.Equal(t, []string{"tick", "job/tick", "type.googleapis.com/google.protobuf.Value"}, []string{call.GetName(), call.GetMethod(), call.GetContentType()})
	var value structpb.Value
	require.NoError(t, call.GetData().UnmarshalTo(&value))
	require.Equal(t, "text", value.GetStringValue())
}
