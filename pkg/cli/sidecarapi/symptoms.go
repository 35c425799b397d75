package sidecarapi

import (
	"context"
	"net/http"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// Symptoms returns what keeps failing or stands still in the sidecar. Dapr's sidecar causes ErrNoRoute.
func (c Client) Symptoms(ctx context.Context) (r symptom.Report, err error) {
	_, err = c.call(ctx, request{method: http.MethodGet, path: symptom.Path, group: "metadata"}, &r)
	return r, err
}

// Servers lets the sidecar ask the servers of its components. The result is nil only for a sidecar of an earlier release.
func (c Client) Servers(ctx context.Context) ([]symptom.Server, error) {
	var r symptom.ServerReport
	_, err := c.call(ctx, request{method: http.MethodGet, path: symptom.Path + "?" + symptom.ServersQuery, group: "metadata"}, &r)
	return r.Servers, err
}
