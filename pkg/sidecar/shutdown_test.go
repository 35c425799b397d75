package sidecar

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheShutdownAPIIsNotBlocked(t *testing.T) {
	for name, tt := range map[string]struct {
		signal bool
		force  string
		want   error
	}{
		"without a signal": {},
		"after a signal":   {signal: true},
		"by force":         {signal: true, force: "true", want: errForced},
	} {
		t.Run(name, func(t *testing.T) {
			r := startSidecar(t, t.TempDir(), nil, "--app-id", "a", "--dapr-block-shutdown-duration", "1h")
			r.waitReady("/v1.0/healthz")
			if tt.signal {
				r.signal()
				r.waitLog("shutdown is blocked")
			}
			req, err := http.NewRequest(http.MethodPost, r.base+"/v1.0/shutdown", nil)
			require.NoError(t, err)
			req.Header.Set("dapr-force-shutdown", tt.force)
			res, err := http.DefaultClient.Do(req)
			require.NoError(t, err)
			require.NoError(t, res.Body.Close())
			require.Equal(t, http.StatusNoContent, res.StatusCode)
			require.Equal(t, tt.want, r.wait())
		})
	}
}
