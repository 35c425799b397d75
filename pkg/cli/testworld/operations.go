package testworld

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/testclock"
	"github.com/hyperdapr/dapr/pkg/cli/testops"
	"github.com/hyperdapr/dapr/pkg/testapi"
)

// ResetRequest is the body of POST /reset.
type ResetRequest struct {
	// KeepJobs has the names of the jobs and reminders that stay.
	KeepJobs []string `json:"keepJobs,omitempty"`
	Wait
}

// ResetAnswer is the answer of POST /reset.
type ResetAnswer struct {
	// KeptJobs has the names of KeepJobs that a job or a reminder has.
	KeptJobs []string `json:"keptJobs,omitempty"`
}

// Advanced is the answer of POST /advance.
type Advanced struct {
	Time
	Skipped testclock.Skipped `json:"skipped,omitzero"`
}

// handleOperations adds the routes for faults, for what has happened, for configuration items, and for the reset.
func handleOperations(mux *http.ServeMux, ops *testops.Ops, found *resources) {
	handle(mux, "POST /configure", func(r *http.Request, c testops.Configuration) (any, error) {
		return struct{}{}, ops.Configure(r.Context(), c, found.redisPorts["configuration"])
	})
	handle(mux, "POST /faults", func(r *http.Request, f testapi.Fault) (any, error) { return struct{}{}, ops.Inject(r.Context(), f) })
	handle(mux, "DELETE /faults", func(r *http.Request, _ struct{}) (any, error) { return struct{}{}, ops.ClearFaults(r.Context()) })
	handle(mux, "POST /reset", func(r *http.Request, in ResetRequest) (any, error) {
		timeout, err := in.timeout()
		if err != nil {
			return nil, err
		}
		kept, err := ops.ResetKeeping(r.Context(), timeout, in.KeepJobs)
		if err == nil {
			found.mocks.Reset()
		}
		return ResetAnswer{KeptJobs: kept}, err
	})
	handle(mux, "GET /events", func(r *http.Request, _ struct{}) (any, error) {
		if err := onlyParameters(r, "app", "pubsub", "topic"); err != nil {
			return nil, err
		}
		q := r.URL.Query()
		return ops.Events(r.Context(), testops.EventFilter{App: q.Get("app"), Pubsub: q.Get("pubsub"), Topic: q.Get("topic")})
	})
	handle(mux, "GET /calls", func(r *http.Request, _ struct{}) (any, error) {
		if err := onlyParameters(r, "from", "to"); err != nil {
			return nil, err
		}
		q := r.URL.Query()
		return ops.Calls(r.Context(), testops.CallFilter{From: q.Get("from"), To: q.Get("to")})
	})
}

// onlyParameters refuses other parameters, because a misspelt filter would select everything.
func onlyParameters(r *http.Request, known ...string) error {
	for name := range r.URL.Query() {
		if !slices.Contains(known, name) {
			return fmt.Errorf("%w: the parameter %q is not known: use %s", errInput, name, strings.Join(known, ", "))
		}
	}
	return nil
}
