package sidecar

import (
	"context"
	"crypto/subtle"
	"fmt"
	"net/http"
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/urlquery"
)

const (
	// longestPauseWait limits how long a request to pause waits for the app.
	longestPauseWait = time.Hour
	// deactivationMargin is left for the deactivations if the running work takes the whole wait. The command line waits
	// for a second.
	deactivationMargin = 800 * time.Millisecond
)

// pauseRoutes returns the routes through which "dapr run" drains an app before it ends it. instances.PausePath
// describes the requests. Only a self-hosted sidecar has them. The API token, API lists and middleware do not apply,
// because "dapr stop" does not know them. It reads a key from the registry of this machine instead.
func (s *Sidecar) pauseRoutes() []httpapi.Route {
	if s.o.Mode != ModeStandalone {
		return nil
	}
	return []httpapi.Route{{
		Methods: []string{http.MethodPut, http.MethodDelete}, Path: instances.PausePath, Group: "shutdown", ErrorCategory: "common", Version: "v1alpha1",
		Name: "Pause", Handler: s.servePause, AlwaysAllowed: true,
	}}
}

// announcePause writes the key to the registry.
func (s *Sidecar) announcePause() {
	if s.registration == nil {
		return
	}
	address := s.listeners.http[0].Addr()
	if err := s.registration.SetPause(instances.Pause{Network: address.Network(), Address: address.String(), Key: s.pauseKey}); err != nil {
		s.log.Warn("`dapr stop` will not wait for the running calls of this app: " + err.Error())
	}
}

func (s *Sidecar) servePause(w http.ResponseWriter, r *http.Request) error {
	if subtle.ConstantTimeCompare([]byte(r.Header.Get(instances.PauseHeader)), []byte(s.pauseKey)) != 1 {
		return apierror.New("ERR_PERMISSION_DENIED", http.StatusForbidden, codes.PermissionDenied, "only the command line can pause an app: use \"dapr stop\"")
	}
	if r.Method == http.MethodDelete {
		s.drain.resume(r.Context())
		return httpapi.Empty(w)
	}
	query := urlquery.Values(r.URL.RawQuery)
	wait, err := time.ParseDuration(query.Get("wait"))
	if err != nil || wait < 0 || wait > longestPauseWait {
		return apierror.New("ERR_MALFORMED_REQUEST", http.StatusBadRequest, codes.InvalidArgument, "wait is %q: use a duration from 0s to %s", query.Get("wait"), longestPauseWait)
	}
	if slices.Contains(query["stop"], instances.PauseEvents) {
		s.drain.setNoEvents(true)
	}
	finish := s.drain.await
	if slices.Contains(query["stop"], instances.PauseCalls) {
		s.drain.close()
		finish = s.drain.stop
	}
	s.log.Info(fmt.Sprintf("the app is being stopped, and has %s to finish running calls and events", wait))
	ctx, cancel := context.WithTimeout(r.Context(), wait+deactivationMargin)
	defer cancel()
	if late := finish(ctx, wait); late > 0 {
		// An event whose subscription has ended goes back to the broker, not to the dead-letter topic.
		s.drain.setNoEvents(true)
		s.log.Warn(fmt.Sprintf("the app has not finished its running calls and events within %s, and is stopped all the same", wait), "running", late)
	}
	return httpapi.Empty(w)
}
