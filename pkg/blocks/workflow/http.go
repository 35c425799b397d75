package workflow

import (
	"context"
	"net/http"
	"strings"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// Routes returns the routes of the management API in its three versions, and those for operators.
func (b *Block) Routes() []httpapi.Route {
	m, all := management{block: b}, b.operatorRoutes()
	for _, v := range []struct{ path, name string }{{"/v1.0", "v1"}, {"/v1.0-beta1", "v1beta1"}, {"/v1.0-alpha1", "v1alpha1"}} {
		add := func(name, method, tail string, h httpapi.HandlerFunc) {
			r := httpapi.Route{
				Methods: []string{method}, Path: v.path + "/workflows/{component}" + tail, Group: group, Version: v.name, ErrorCategory: errorCategory,
				Name: name, Handler: h, YieldsToApp: true,
			}
			if strings.HasPrefix(tail, "/{instanceId}") {
				r.MetricSegments, r.MetricTail = 3, tail
			}
			all = append(all, r)
		}
		add("StartWorkflow", http.MethodPost, "/{name}/start", m.start)
		add("GetWorkflow", http.MethodGet, "/{instanceId}", m.get)
		add("RaiseEventWorkflow", http.MethodPost, "/{instanceId}/raiseEvent/{eventName}", m.raise)
		add("RaiseEventOrStartWorkflow", http.MethodPost, "/{instanceId}/raiseEvent/{eventName}/orStart/{name}", m.raiseOrStart)
		add("PauseWorkflow", http.MethodPost, "/{instanceId}/pause", accepted(func(r *http.Request) (*emptypb.Empty, error) {
			return send(r, &runtimev1.PauseWorkflowRequest{InstanceId: idOf(r)}, m.PauseWorkflowBeta1)
		}))
		add("ResumeWorkflow", http.MethodPost, "/{instanceId}/resume", accepted(func(r *http.Request) (*emptypb.Empty, error) {
			return send(r, &runtimev1.ResumeWorkflowRequest{InstanceId: idOf(r)}, m.ResumeWorkflowBeta1)
		}))
		add("TerminateWorkflow", http.MethodPost, "/{instanceId}/terminate", accepted(func(r *http.Request) (*emptypb.Empty, error) {
			return send(r, &runtimev1.TerminateWorkflowRequest{InstanceId: idOf(r)}, m.TerminateWorkflowBeta1)
		}))
		add("PurgeWorkflow", http.MethodPost, "/{instanceId}/purge", accepted(func(r *http.Request) (*emptypb.Empty, error) {
			return send(r, &runtimev1.PurgeWorkflowRequest{InstanceId: idOf(r)}, m.PurgeWorkflowBeta1)
		}))
	}
	return all
}

func idOf(r *http.Request) string { return httpapi.Param(r, "instanceId") }

// traced returns the context for a request that starts a workflow.
func traced(r *http.Request) context.Context {
	return tracing.NewContext(r.Context(), tracing.FromHeader(r.Header))
}

// send calls a method of the management API about the app that the query names.
func send[Request proto.Message, Response any](r *http.Request, req Request, call func(context.Context, Request) (*Response, error)) (*Response, error) {
	if err := setTargetApp(req, httpapi.Query(r, "appID")); err != nil {
		return nil, err
	}
	return call(r.Context(), req)
}

// accepted responds with 202 with an empty object if the call succeeds.
func accepted(call func(*http.Request) (*emptypb.Empty, error)) httpapi.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		if _, err := call(r); err != nil {
			return err
		}
		return httpapi.WriteJSON(w, http.StatusAccepted, struct{}{})
	}
}

func (m management) start(w http.ResponseWriter, r *http.Request) error {
	options, err := optionsInURL(r, startParams)
	if err != nil {
		return err
	}
	input, err := httpapi.ReadBody(r)
	if err != nil {
		return err
	}
	res, err := send(r.WithContext(traced(r)), &runtimev1.StartWorkflowRequest{
		InstanceId: httpapi.Query(r, "instanceID"), WorkflowName: httpapi.Param(r, "name"), Input: input, Options: options,
	}, m.StartWorkflowBeta1)
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusAccepted, workflowapi.Started{ID: res.GetInstanceId()})
}

func (m management) get(w http.ResponseWriter, r *http.Request) error {
	res, err := send(r, &runtimev1.GetWorkflowRequest{InstanceId: idOf(r)}, m.GetWorkflowBeta1)
	if err != nil {
		return err
	}
	if res.GetRuntimeStatus() == "" {
		return errNotFound(idOf(r))
	}
	return httpapi.WriteMessage(w, protojson.MarshalOptions{}, res)
}

func (m management) raise(w http.ResponseWriter, r *http.Request) error {
	data, err := httpapi.ReadBody(r)
	if err != nil {
		return err
	}
	_, err = send(r, &runtimev1.RaiseEventWorkflowRequest{InstanceId: idOf(r), EventName: httpapi.Param(r, "eventName"), EventData: data}, m.RaiseEventWorkflowBeta1)
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusAccepted, struct{}{})
}
