package sidecarapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// Call is a call of an app through its sidecar.
type Call struct {
	AppID string
	// Namespace chooses among the sidecars in the registry.
	Namespace Namespace
	// Method is a path of the app, which may have a query string.
	Method string
	// Verb is the HTTP method.
	Verb string
	Data []byte
	// SocketDir is the directory of the sidecar's Unix domain sockets, or "" to look up the
	// sidecar in the registry.
	SocketDir string
	// Address is the host and port of the sidecar's HTTP API, if it is known.
	Address string
	// Token is the API token of the sidecar, or "".
	Token string
	// Session marks the call for a session of "dapr run --join". It may be "".
	Session string
}

// ErrAppNotFound is wrapped by errors about an app that has no running sidecar.
var ErrAppNotFound = errors.New("not found")

// Invoke calls an app and returns the body of the response, which the caller closes. A
// status code of 400 or more is an error. The fields of call that find a sidecar are ignored.
func (c Client) Invoke(ctx context.Context, call Call) (io.ReadCloser, error) {
	// Method is not escaped, because it may have slashes and a query string.
	path := "/v1.0/invoke/" + url.PathEscape(call.AppID) + "/method/" + strings.TrimPrefix(call.Method, "/")
	res, err := c.send(ctx, request{method: strings.ToUpper(call.Verb), path: path, header: markedHeader("application/json", call.Session), body: call.Data})
	if err != nil {
		return nil, fmt.Errorf("error invoking app %s: %w", call.AppID, err)
	}
	if res.StatusCode >= 200 && res.StatusCode < 400 {
		return res.Body, nil
	}
	defer res.Body.Close()
	err = failed(res, fmt.Sprintf("error invoking app %s: %s%s", call.AppID, c.exitNote, res.Status))
	if allowed := res.Header.Get("Allow"); res.StatusCode == http.StatusMethodNotAllowed && allowed != "" {
		err = fmt.Errorf("%w; the route takes the verb %.100s", err, allowed)
	}
	return nil, err
}

// markedHeader returns the header of a call or an event for a session, which may be "".
func markedHeader(contentType, session string) http.Header {
	header := http.Header{"Content-Type": {contentType}}
	if session != "" {
		header.Set("Baggage", joinapi.Mark(session))
	}
	return header
}

// AppNotFound returns an error that wraps ErrAppNotFound and names the apps that run.
func AppNotFound(appID string, running []instances.Instance) error {
	if len(running) == 0 {
		return fmt.Errorf(`app ID %s %w: no app runs on this machine; start one with "dapr run", or use --kubernetes for a cluster, or --sidecars for containers`,
			appID, ErrAppNotFound)
	}
	var ids []string
	for _, i := range running {
		ids = append(ids, i.AppID)
	}
	ids = slices.Compact(ids)
	if near := nearest.Name(appID, ids); near != "" {
		return fmt.Errorf("app ID %s %w; did you mean %s?", appID, ErrAppNotFound, near)
	}
	return fmt.Errorf("app ID %s %w; running apps: %s", appID, ErrAppNotFound, strings.Join(ids, ", "))
}
