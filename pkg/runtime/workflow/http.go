package workflow

import (
	"context"
	"net/http"
	"strings"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/workflowapi"
)

// Routes returns the routes of the management API in its three versions, and those for operators.
func (b *Block) Routes() []httpapi.Route {
	m, all := management{block: b}, b.operatorRoutes()
	for _, v := range []struct{ path, name string }{{"/v1.0", "v1"}, {"/v1.0-beta1", "v1beta1"}, {"/v1.0-alpha1", "v1alpha1"}} {
		add := func(name, method, tail string, h httpapi.HandlerFunc) {
			r := httpapi.Route{
				Methods: []string{method}, Path: v.path + "/workflows/{component}" + tail, Group: group, Version: v.name, ErrorCategory: errorCategory,
				Name: name, Handler: b.ownApp(h), YieldsToApp: true,
			}
			if strings.HasPrefix(tail, "/{instanceId}") {
				r.MetricSegments, r.MetricTail = 3, tail
			}
			all = append(all, r)
		}
		add("StartWorkflow", http.MethodPost, "/{name}/start", m.start)
		add("GetWorkflow", http.MethodGet, "/{instanceId}", m.get)
		add("RaiseEventWorkflow", http.MethodPost, "/{instanceId}/raiseEvent/{eventName}", m.raise)
		add("PauseWorkflow", http.MethodPost, "/{instanceId}/pause", accepted(func(r *http.Request) (*emptypb.Empty, error) {
			return m.PauseWorkflowBeta1(r.Context(), &runtimev1.PauseWorkflowRequest{InstanceId: idOf(r)})
		}))
		add("ResumeWorkflow", http.MethodPost, "/{instanceId}/resume", accepted(func(r *http.Request) (*emptypb.Empty, error) {
			return m.ResumeWorkflowBeta1(r.Context(), &runtimev1.ResumeWorkflowRequest{InstanceId: idOf(r)})
		}))
		add("TerminateWorkflow", http.MethodPost, "/{instanceId}/terminate", accepted(func(r *http.Request) (*emptypb.Empty, error) {
			return m.TerminateWorkflowBeta1(r.Context(), &runtimev1.TerminateWorkflowRequest{InstanceId: idOf(r)})
		}))
		add("PurgeWorkflow", http.MethodPost, "/{instanceId}/purge", accepted(func(r *http.Request) (*emptypb.Empty, error) {
			return m.PurgeWorkflowBeta1(r.Context(), &runtimev1.PurgeWorkflowRequest{InstanceId: idOf(r)})
		}))
	}
	return all
}

func idOf(r *http.Request) string { return httpapi.Param(r, "instanceId") }

// traced returns the context for a request that starts a workflow.
func traced(r *http.Request) context.Context {
	return tracing.NewContext(r.Context(), tracing.FromHeader(r.Header))
}

// ownApp refuses a request about another app's instance, which newer clients can make. It would otherwise change
// this app's instance with the same id.
func (b *Block) ownApp(h httpapi.HandlerFunc) httpapi.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		if app := httpapi.Query(r, "appID"); app != "" && app != b.o.AppID {
			return errInvalid("ERR_WORKFLOW_APP_ID_INVALID", "appID is %.100q, but this sidecar manages only the workflows of %s: ask a sidecar of that app", app, b.o.AppID)
		}
		return h(w, r)
	}
}

// accepted answers 202 with an empty object if the call succeeds.
func accepted(call func(*http.Request) (*emptypb.Empty, error)) httpapi.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		if _, err := call(r); err != nil {
			return err
		}
		return httpapi.WriteJSON(w, http.StatusAccepted, struct{}{})
	}
}

func (m management) start(w http.ResponseWriter, r *http.Request) error {
	input, err := httpapi.ReadBody(r)
	if err != nil {
		return err
	}
	res, err := m.StartWorkflowBeta1(traced(r), &runtimev1.StartWorkflowRequest{
		InstanceId: httpapi.Query(r, "instanceID"), WorkflowName: httpapi.Param(r, "name"), Input: input,
	})
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusAccepted, workflowapi.Started{ID: res.GetInstanceId()})
}

func (m management) get(w http.ResponseWriter, r *http.Request) error {
	res, err := m.GetWorkflowBeta1(r.Context(), &runtimev1.GetWorkflowRequest{InstanceId: idOf(r)})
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
	_, err = m.RaiseEventWorkflowBeta1(r.Context(), &runtimev1.RaiseEventWorkflowRequest{InstanceId: idOf(r), EventName: httpapi.Param(r, "eventName"), EventData: data})
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusAccepted, struct{}{})
}
