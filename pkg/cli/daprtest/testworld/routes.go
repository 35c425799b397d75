package testworld

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/workflows"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/mocks"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testops"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// Wait is the body of POST /quiet.
type Wait struct {
	// Timeout is a duration of Go. The default is testclock.DefaultTimeout.
	Timeout string `json:"timeout,omitempty"`
}

func (w Wait) timeout() (time.Duration, error) {
	if w.Timeout == "" {
		return testclock.DefaultTimeout, nil
	}
	return parseDuration("timeout", w.Timeout)
}

func parseDuration(field, text string) (time.Duration, error) {
	d, err := workflows.ParseDuration(text)
	switch {
	case strings.HasPrefix(text, "-"):
		return 0, fmt.Errorf("%w: %s %q is negative: time only goes forward", errInput, field, text)
	case err != nil:
		return 0, fmt.Errorf("%w: %s %q is not a duration such as 90s, 1h30m or 3d", errInput, field, text)
	}
	return d, nil
}

// Time is the response of the routes of the clock.
type Time struct {
	Now time.Time `json:"now"`
	// Offset is how far the clock is ahead, as a duration of Go.
	Offset string `json:"offset"`
}

func timeOf(clock *testclock.Clock) Time {
	return Time{Now: clock.Now().UTC(), Offset: clock.Offset().String()}
}

// Jump is the body of POST /advance.
type Jump struct {
	// By is a duration of Go, or a number of days such as 3d.
	By string `json:"by"`
	// Except names what the jump does not wait for. See testclock.Clock.Jump.
	Except []string `json:"except,omitempty"`
	Wait
}

// Advanced is the response of POST /advance.
type Advanced struct {
	Time
	Skipped testclock.Skipped `json:"skipped,omitzero"`
}

// addClockRoutes adds the routes for the virtual time, and for waiting until idle.
func addClockRoutes(mux *http.ServeMux, clock *testclock.Clock) {
	handle(mux, "GET /clock", func(*http.Request, struct{}) (any, error) {
		return timeOf(clock), nil
	})
	handle(mux, "POST /advance", func(r *http.Request, in Jump) (any, error) {
		by, err := parseDuration("by", in.By)
		if err != nil {
			return nil, err
		}
		timeout, err := in.timeout()
		if err != nil {
			return nil, err
		}
		skipped, err := clock.Jump(r.Context(), by, timeout, in.Except...)
		if err != nil && skipped.Count > 0 {
			err = fmt.Errorf("%w\n%s", err, skipped)
		}
		return Advanced{Time: timeOf(clock), Skipped: skipped}, err
	})
	handle(mux, "POST /quiet", func(r *http.Request, in Wait) (any, error) {
		timeout, err := in.timeout()
		if err != nil {
			return nil, err
		}
		err = clock.Quiet(r.Context(), timeout)
		return timeOf(clock), err
	})
}

// ResetRequest is the body of POST /reset.
type ResetRequest struct {
	// KeepJobs has the names of the jobs and reminders that stay.
	KeepJobs []string `json:"keepJobs,omitempty"`
	// KeepStartupJobs also keeps the jobs that the environment had at its first reset.
	KeepStartupJobs bool `json:"keepStartupJobs,omitempty"`
	Wait
}

// ResetAnswer is the response of POST /reset.
type ResetAnswer struct {
	// KeptJobs and DeletedJobs have the names of the apps' jobs and reminders.
	KeptJobs    []string `json:"keptJobs,omitempty"`
	DeletedJobs []string `json:"deletedJobs,omitempty"`
}

// addOperationRoutes adds the routes for configuration items, faults, the reset, and recorded events and calls.
func addOperationRoutes(mux *http.ServeMux, ops *testops.Ops, res *resources, resets *resets, afterReset func()) {
	handle(mux, "POST /configure", func(r *http.Request, c testops.Configuration) (any, error) {
		return struct{}{}, ops.Configure(r.Context(), c, res.redisPorts["configuration"])
	})
	handle(mux, "POST /faults", func(r *http.Request, f testapi.Fault) (any, error) {
		return struct{}{}, ops.Inject(r.Context(), f)
	})
	handle(mux, "DELETE /faults", func(r *http.Request, _ struct{}) (any, error) {
		return struct{}{}, ops.ClearFaults(r.Context())
	})
	handle(mux, "POST /reset", func(r *http.Request, in ResetRequest) (any, error) {
		timeout, err := in.timeout()
		if err != nil {
			return nil, err
		}
		restoreDelays := res.mocks.SkipDelays()
		defer restoreDelays()
		answer, err := resets.reset(r.Context(), ops, timeout, in)
		if err != nil {
			return nil, err
		}
		res.mocks.Reset()
		afterReset()
		return answer, nil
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

// trigger is the body of POST /trigger.
type trigger struct {
	mocks.Event
	Wait
}

// addMockRoutes adds the routes for mocks.
func addMockRoutes(mux *http.ServeMux, testMode *testapi.World, set *mocks.Set) {
	handle(mux, "POST /mocks", func(_ *http.Request, a mocks.Answer) (any, error) {
		return struct{}{}, set.Add(a)
	})
	handle(mux, "DELETE /mocks", func(r *http.Request, _ struct{}) (any, error) {
		if err := onlyParameters(r, "mock"); err != nil {
			return nil, err
		}
		return struct{}{}, set.Clear(r.URL.Query().Get("mock"))
	})
	handle(mux, "GET /received", func(r *http.Request, _ struct{}) (any, error) {
		if err := onlyParameters(r, "mock"); err != nil {
			return nil, err
		}
		return set.Received(r.URL.Query().Get("mock"))
	})
	handle(mux, "POST /trigger", func(r *http.Request, in trigger) (any, error) {
		timeout, err := in.timeout()
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(r.Context(), timeout)
		defer cancel()
		outcomes, err := set.Trigger(ctx, testMode, in.Event)
		return map[string]any{"items": outcomes}, err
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
