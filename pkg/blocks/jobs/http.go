package jobs

import (
	"encoding/json"
	"net/http"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
)

const (
	// group names the operations in the Configuration's spec.api.
	group         = "jobs"
	errorCategory = "job"
)

// Routes returns the HTTP operations.
func (b *Block) Routes() []httpapi.Route {
	var all []httpapi.Route
	for _, v := range []struct{ path, name string }{{"/v1.0/jobs", "v1"}, {"/v1.0-alpha1/jobs", "v1alpha1"}} {
		add := func(method, path, name string, h httpapi.HandlerFunc) {
			all = append(all, httpapi.Route{
				Methods: []string{method}, Path: v.path + path, Group: group, Version: v.name, ErrorCategory: errorCategory, MetricSegments: 2, Name: name, Handler: h,
				YieldsToApp: true,
			})
		}
		add(http.MethodPost, "/{name}", "ScheduleJob", b.schedule)
		add(http.MethodGet, "/{name}", "GetJob", b.get)
		add(http.MethodDelete, "/{name}", "DeleteJob", b.deleteOne)
		add(http.MethodGet, "", "ListJobs", b.list)
		add(http.MethodDelete, "", "DeleteJobsByPrefix", b.deleteByPrefix)
	}
	return all
}

// ownFields are what the protobuf request lacks: our extensions, and the data with its numbers at full precision.
type ownFields struct {
	CollapseMissed bool            `json:"collapseMissed"`
	Data           json.RawMessage `json:"data"`
}

var (
	scheduleForm = jsonbody.New(jsonbody.Rules{Content: []string{"data"}}, ownFields{}, new(internalsv1.JobHTTPRequest))
	listParams   = jsonbody.Params([]string{"prefix"})
)

func (b *Block) schedule(w http.ResponseWriter, r *http.Request) error {
	var (
		in   internalsv1.JobHTTPRequest
		ours ownFields
	)
	if err := httpapi.DecodeJSON(r, scheduleForm.Of(&ours), func(body []byte) error {
		body, err := schedulerclient.NormalizeFailurePolicy(body)
		if err != nil {
			return err
		}
		return httpapi.Into(&in)(body)
	}); err != nil {
		return err
	}
	if in.GetName() != "" {
		return b.errName("Set the job name in the url only")
	}
	job := &runtimev1.Job{
		Name: httpapi.Param(r, "name"), Schedule: in.Schedule, Repeats: in.Repeats, DueTime: in.DueTime, Ttl: in.Ttl, FailurePolicy: in.GetFailurePolicy(),
	}
	if in.GetData() != nil {
		var err error
		if job.Data, err = anypb.New(in.GetData()); err != nil {
			return errMalformed("the data of the job cannot be stored: %w", err)
		}
		keepNumbers(job.GetData(), ours.Data)
	}
	if err := b.Schedule(r.Context(), Job{job, ours.CollapseMissed}, in.GetOverwrite()); err != nil {
		return err
	}
	return httpapi.Empty(w)
}

func (b *Block) get(w http.ResponseWriter, r *http.Request) error {
	job, err := b.Get(r.Context(), httpapi.Param(r, "name"))
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, toJSON(job))
}

func (b *Block) list(w http.ResponseWriter, r *http.Request) error {
	if err := listParams.CheckParams(r); err != nil {
		return err
	}
	all, err := b.List(r.Context(), httpapi.Query(r, "prefix"))
	if err != nil {
		return err
	}
	jobs := make([]jobJSON, len(all))
	for i, job := range all {
		jobs[i] = toJSON(job)
	}
	return httpapi.WriteJSON(w, http.StatusOK, map[string][]jobJSON{"jobs": jobs})
}

func (b *Block) deleteOne(w http.ResponseWriter, r *http.Request) error {
	if err := b.Delete(r.Context(), httpapi.Param(r, "name")); err != nil {
		return err
	}
	return httpapi.Empty(w)
}

func (b *Block) deleteByPrefix(w http.ResponseWriter, r *http.Request) error {
	// Otherwise a client that deletes a job with an empty name would delete all.
	if httpapi.QueryAll(r, "prefix") == nil {
		return errMalformed("the path has no name of a job: add one, or add ?prefix=TEXT to delete the jobs whose names begin with it")
	}
	if err := b.DeleteByPrefix(r.Context(), httpapi.Query(r, "prefix")); err != nil {
		return err
	}
	return httpapi.Empty(w)
}

// jobJSON is the JSON form of the message Job, with our extensions.
type jobJSON struct {
	Name           string                      `json:"name"`
	Schedule       *string                     `json:"schedule,omitempty"`
	Repeats        *uint32                     `json:"repeats,omitempty"`
	DueTime        *string                     `json:"dueTime,omitempty"`
	TTL            *string                     `json:"ttl,omitempty"`
	Data           any                         `json:"data,omitempty"`
	FailurePolicy  json.RawMessage             `json:"failurePolicy,omitempty"`
	CollapseMissed bool                        `json:"collapseMissed,omitempty"`
	StartWorkflow  *schedulerapi.StartWorkflow `json:"startWorkflow,omitempty"`
}

func toJSON(job Job) jobJSON {
	out := jobJSON{Name: job.GetName(), Schedule: job.Schedule, Repeats: job.Repeats, DueTime: job.DueTime, TTL: job.Ttl, CollapseMissed: job.CollapseMissed}
	out.StartWorkflow, _ = schedulerapi.WorkflowOf(job.Job) // the scheduler has checked it
	if data := job.GetData(); data != nil {
		out.Data = map[string]any{"@type": data.GetTypeUrl(), "value": data.GetValue()} // for types that only the app knows
		if exact := exactJSON(data); exact != nil {
			out.Data = map[string]any{"@type": data.GetTypeUrl(), "value": exact}
		} else if text, err := protojson.Marshal(data); err == nil {
			out.Data = json.RawMessage(text)
		}
	}
	if policy := job.GetFailurePolicy(); policy != nil {
		out.FailurePolicy, _ = protojson.Marshal(policy) // the scheduler has checked its interval
	}
	return out
}
