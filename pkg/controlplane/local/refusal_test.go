package local

import (
	"net/http"
	"testing"

	natsserver "github.com/nats-io/nats-server/v2/server"
	"github.com/stretchr/testify/require"
)

// On a busy machine, the server's health check runs out of time. That must neither restart a healthy broker nor hide a full disk.
func TestALateHealthCheckIsNoStorageProblem(t *testing.T) {
	late := &natsserver.HealthStatus{StatusCode: http.StatusInternalServerError, Error: "failed to be ready for connections after 1ms: "}
	for _, then := range []*natsserver.HealthStatus{
		{StatusCode: http.StatusOK},
		{StatusCode: http.StatusServiceUnavailable, Error: "write error: no space left on device"},
	} {
		results := []*natsserver.HealthStatus{late, late, then}
		require.Equal(t, then.Error, storageProblem(func(*natsserver.HealthzOptions) *natsserver.HealthStatus {
			result := results[0]
			results = results[1:]
			return result
		}))
	}
}
