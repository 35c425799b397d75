package actor

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"strconv"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
)

// group is the name of the operations in spec.api of the Configuration. errorCategory is the label of
// their errors in metrics.
const (
	group         = "actors"
	errorCategory = "actor"
)

// Routes returns the HTTP operations.
func (b *Block) Routes() []httpapi.Route {
	route := func(name, path string, h httpapi.HandlerFunc, methods ...string) httpapi.Route {
		return httpapi.Route{
			Methods: methods, Path: "/v1.0/actors/{type}/{id}/" + path, Group: group, Version: "v1", ErrorCategory: errorCategory,
			MetricSegments: 5, MetricID: 4, Name: name, Handler: h, YieldsToApp: true,
		}
	}
	const get, post, put, del = http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete
	invoke := route("InvokeActor", "method/{method}", b.invoke, get, post, put, del)
	invoke.ForwardsQuery = true
	return append(b.inspectRoutes(),
		invoke,
		route("ExecuteActorStateTransaction", "state", b.saveState, post, put),
		route("GetActorState", "state/{key}", b.getState, get),
		route("GetActorState", "state/{key...}", b.getState, get),
		route("RegisterActorReminder", "reminders/{name}", b.createReminder, post, put),
		route("GetActorReminder", "reminders/{name}", b.getReminder, get),
		route("ListActorReminders", "reminders", b.listReminders, get),
		route("UnregisterActorReminder", "reminders/{name}", b.deleteReminder, del),
		route("RegisterActorTimer", "timers/{name}", b.createTimer, post, put),
		route("GetActorTimer", "timers/{name}", b.showTimer, get),
		route("ListActorTimers", "timers", b.showTimers, get),
		route("UnregisterActorTimer", "timers/{name}", b.deleteTimer, del),
	)
}

func refOf(r *http.Request) Ref {
	return Ref{Type: httpapi.Param(r, "type"), ID: httpapi.Param(r, "id")}
}

func (b *Block) invoke(w http.ResponseWriter, r *http.Request) error {
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return err
	}
	app.RemoveHopByHop(r.Header)
	delete(r.Header, "Expect")         // this server handles it
	delete(r.Header, "Dapr-Api-Token") // it is for this sidecar, not for the actor
	resp, err := b.Invoke(r.Context(), refOf(r), &app.Request{
		Verb: r.Method, Path: httpapi.Param(r, "method"), Query: r.URL.RawQuery, Header: r.Header, Data: body, ContentLength: int64(len(body)),
	})
	if err != nil {
		return err
	}
	h := w.Header()
	for name, values := range resp.Header {
		h[name] = values
	}
	h["Content-Length"] = []string{strconv.Itoa(len(resp.Data))}
	w.WriteHeader(http.StatusOK)
	_, _ = w.Write(resp.Data) // an error means that the client has disconnected
	return nil
}

type operationBody struct {
	Operation string `json:"operation"`
	Request   struct {
		Key      jsonbody.Key      `json:"key"`
		Value    json.RawMessage   `json:"value"`
		Metadata map[string]string `json:"metadata"`
	} `json:"request"`
}

var operationForm = jsonbody.New(jsonbody.Rules{Needed: []string{"request"}, NeededFor: map[string]string{"request.value": "upsert"}}, operationBody{})

func (b *Block) saveState(w http.ResponseWriter, r *http.Request) error {
	var in []operationBody
	if err := httpapi.DecodeJSON(r, operationForm.Of(&in)); err != nil {
		return err
	}
	operations := make([]state.Operation, len(in))
	for i, o := range in {
		if o.Request.Value == nil {
			o.Request.Value = json.RawMessage("null")
		}
		operations[i] = state.Operation{Type: o.Operation, SaveRequest: state.SaveRequest{
			Key: string(o.Request.Key), Value: o.Request.Value, JSON: true, Condition: state.Condition{Metadata: o.Request.Metadata},
		}}
	}
	return emptyUnless(w, b.SaveState(requestInTurn(r), refOf(r), operations))
}

// requestInTurn returns the context of a request, with the turn that its header names.
func requestInTurn(r *http.Request) context.Context {
	return host.InTurn(r.Context(), r.Header[host.TurnHeader], r.Header["Tracestate"])
}

func (b *Block) getState(w http.ResponseWriter, r *http.Request) error {
	item, err := b.GetState(requestInTurn(r), refOf(r), httpapi.Param(r, "key"))
	if err != nil || len(item.Data) == 0 {
		return emptyUnless(w, err)
	}
	for name, value := range item.Metadata {
		w.Header().Set("Metadata."+name, value)
	}
	return httpapi.WriteJSON(w, http.StatusOK, json.RawMessage(item.Data))
}

// times are the fields that the requests for a reminder and for a timer share.
type times struct {
	DueTime string          `json:"dueTime,omitempty"`
	Period  string          `json:"period,omitempty"`
	TTL     string          `json:"ttl,omitempty"`
	Data    json.RawMessage `json:"data,omitempty"`
}

func (t times) alarm(r *http.Request) Alarm {
	return Alarm{Actor: refOf(r), Name: httpapi.Param(r, "name"), DueTime: t.DueTime, Period: t.Period, TTL: t.TTL, Data: packJSON(t.Data)}
}

// policyIn returns the failure policy in the body of a request, or nil.
func policyIn(body []byte) (*commonv1.JobFailurePolicy, error) {
	body, err := schedulerclient.NormalizeFailurePolicy(body)
	if err != nil {
		return nil, err
	}
	var in struct {
		Snake *json.RawMessage `json:"failure_policy"`
		Camel *json.RawMessage `json:"failurePolicy"`
	}
	_ = json.Unmarshal(body, &in) // the caller decodes it too, and explains mistakes
	text := cmp.Or(in.Snake, in.Camel)
	if text == nil {
		return nil, nil
	}
	policy := new(commonv1.JobFailurePolicy)
	return policy, protojson.Unmarshal(*text, policy)
}

type reminderBody struct {
	times
	Overwrite      *bool `json:"overwrite"`
	CollapseMissed bool  `json:"collapseMissed"`
}

type timerBody struct {
	times
	Callback string `json:"callback"`
}

// A body may repeat the names in the path. The Python SDK sends reminderName, and responses have the others.
var (
	reminderForm = jsonbody.New(jsonbody.Rules{
		Content: []string{"data"}, Accepted: []string{"failurePolicy", "failure_policy", "reminderName", "name", "actorType", "actorID"},
	}, reminderBody{})
	timerForm = jsonbody.New(jsonbody.Rules{Content: []string{"data"}, Accepted: []string{"name", "actorType", "actorID"}}, timerBody{})
)

func (b *Block) createReminder(w http.ResponseWriter, r *http.Request) error {
	var in reminderBody
	var policy *commonv1.JobFailurePolicy
	if err := httpapi.DecodeJSON(r, reminderForm.Of(&in), func(body []byte) (err error) {
		policy, err = policyIn(body)
		return err
	}); err != nil {
		return err
	}
	alarm := in.alarm(r)
	alarm.CollapseMissed = in.CollapseMissed
	return emptyUnless(w, b.CreateReminder(r.Context(), alarm, policy, in.Overwrite == nil || *in.Overwrite))
}

// reminderJSON is a reminder in a response.
type reminderJSON struct {
	ActorID   string `json:"actorID"`
	ActorType string `json:"actorType"`
	Name      string `json:"name,omitempty"`
	times
	CollapseMissed bool `json:"collapseMissed,omitempty"`
}

func (a Alarm) json() reminderJSON {
	return reminderJSON{a.Actor.ID, a.Actor.Type, a.Name, times{a.DueTime, a.Period, a.TTL, unpack(a.Data)}, a.CollapseMissed}
}

func (b *Block) getReminder(w http.ResponseWriter, r *http.Request) error {
	reminder, err := b.GetReminder(r.Context(), refOf(r), httpapi.Param(r, "name"))
	if err != nil {
		return err
	}
	reminder.Name = "" // Dapr's response does not repeat it
	return httpapi.WriteJSON(w, http.StatusOK, reminder.json())
}

func (b *Block) deleteReminder(w http.ResponseWriter, r *http.Request) error {
	return emptyUnless(w, b.DeleteReminder(r.Context(), refOf(r), httpapi.Param(r, "name")))
}

func (b *Block) createTimer(w http.ResponseWriter, r *http.Request) error {
	var in timerBody
	if err := httpapi.DecodeJSON(r, timerForm.Of(&in)); err != nil {
		return err
	}
	return emptyUnless(w, b.CreateTimer(r.Context(), in.alarm(r), in.Callback))
}

// timerJSON is a timer in a response.
type timerJSON struct {
	reminderJSON
	Callback string `json:"callback,omitempty"`
}

func (t *timer) json() timerJSON { return timerJSON{t.registered().json(), t.firing.callback} }

func (b *Block) showTimer(w http.ResponseWriter, r *http.Request) error {
	t, err := b.getTimer(r.Context(), refOf(r), httpapi.Param(r, "name"))
	if err != nil {
		return err
	}
	out := t.json()
	out.Name = "" // as for a reminder
	return httpapi.WriteJSON(w, http.StatusOK, out)
}

func (b *Block) showTimers(w http.ResponseWriter, r *http.Request) error {
	all, err := b.listTimers(r.Context(), refOf(r))
	if err != nil {
		return err
	}
	out := make([]timerJSON, len(all))
	for i, t := range all {
		out[i] = t.json()
	}
	return httpapi.WriteJSON(w, http.StatusOK, map[string]any{"timers": out})
}

func (b *Block) deleteTimer(w http.ResponseWriter, r *http.Request) error {
	return emptyUnless(w, b.DeleteTimer(r.Context(), refOf(r), httpapi.Param(r, "name")))
}

// emptyUnless responds with 204 if there is no error.
func emptyUnless(w http.ResponseWriter, err error) error {
	if err != nil {
		return err
	}
	return httpapi.Empty(w)
}
