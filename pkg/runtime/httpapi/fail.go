package httpapi

import (
	"cmp"
	"encoding/json"
	"errors"
	"log/slog"
	"net/http"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

// fail writes, logs and counts an error. No other code does.
func (a *api) fail(w *recorder, r *http.Request, route *Route, err error) {
	if errors.Is(err, http.ErrAbortHandler) {
		var reason *apierror.Error
		if errors.As(err, &reason) {
			a.report(r, route, reason, err)
			w.err = reason
		}
		// The response is incomplete. Closing the connection is the only way to signal
		// that to the client.
		panic(http.ErrAbortHandler)
	}
	w.err = err
	e := apierror.From(err)
	status := a.report(r, route, e, err)
	if e.Code == admission.Code {
		w.Header().Set("Retry-After", strconv.Itoa(int(admission.RetryAfter.Seconds())))
	}
	body, err := json.Marshal(e)
	if err != nil { // a detail cannot be encoded
		body, _ = json.Marshal(&apierror.Error{Code: e.Code, Message: e.Message})
	}
	w.Header().Del("Content-Length") // set for the response that failed
	_ = WriteJSON(w, status, json.RawMessage(body))
}

// report logs and counts an error, and returns its HTTP status.
func (a *api) report(r *http.Request, route *Route, e *apierror.Error, err error) int {
	status := e.HTTP
	if status == 0 {
		status = http.StatusInternalServerError
	}
	a.set.Errors.Count(cmp.Or(route.ErrorCategory, route.Group), e.Code)

	// Failures of the sidecar or of a server behind it are warnings. Mistakes of the caller, harmless errors,
	// cancelled calls, failed health checks and the requests of tools are not.
	level := slog.LevelDebug
	isFailure := status >= http.StatusInternalServerError && !errclass.IsHarmless(err)
	if isFailure && !route.AlwaysAllowed && r.Context().Err() == nil && !symptom.IsIntrospection(r.Context()) {
		level = slog.LevelWarn
	}
	if a.o.Log.Enabled(r.Context(), level) {
		a.o.Log.Log(r.Context(), level, "API call failed",
			"method", r.Method, "path", r.URL.Path, "status", status, "code", e.Code, "error", err)
	}
	return status
}
