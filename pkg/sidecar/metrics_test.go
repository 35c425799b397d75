package sidecar

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestRequestsForCertificatesAreCounted(t *testing.T) {
	m := telemetry.NewMetrics("")
	count := countCertificates(m)
	down := fmt.Errorf("certificate authority: %w", status.Error(codes.DeadlineExceeded, "no connection"))
	for _, err := range []error{down, down, nil, nil, status.Error(codes.PermissionDenied, "bad token"), nil, nil} {
		count(err)
	}
	for _, series := range []string{
		`init_fail_total{reason="sentry_conn"} 2`, `init_total 1`,
		`workload_cert_rotated_fail_total{reason="sign"} 1`, `workload_cert_rotated_total 3`,
	} {
		require.HTTPBodyContains(t, m.Handler().ServeHTTP, "GET", "/", nil, "dapr_runtime_mtls_"+series+"\n")
	}
}

func TestManyPathsAreLoggedAndASymptom(t *testing.T) {
	r := startSidecar(t, t.TempDir(), nil, "--app-id", "shop")
	r.waitReady("/v1.0/healthz")
	for i := range 300 {
		r.call("GET", fmt.Sprint("/v1.0/invoke/shop/method/orders/", i), "")
	}
	r.waitLog("spec.metrics.http.pathMatching")
	_, report := r.call("GET", "/v1.0-alpha1/symptoms", "")
	require.Regexp(t, `"kind":"cardinality".*dapr_http_server_.*increasedCardinality`, report)
}
