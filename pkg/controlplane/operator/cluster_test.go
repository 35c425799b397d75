package operator

import (
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi/kubeapitest"
)

// Helm creates the Configuration after the Deployment.
func TestWaitsForConfiguration(t *testing.T) {
	c, p := startCluster(t), newProcess()
	path := "/apis/dapr.io/v1alpha1/namespaces/dapr-system/configurations"
	var looked atomic.Bool
	c.api.Answer(http.MethodGet, path+"/daprsystem", func(w http.ResponseWriter, r *http.Request) {
		if !looked.Swap(true) {
			kubeapitest.Refuse(http.StatusNotFound, "NotFound", "not yet")(w, r)
			return
		}
		_, _ = io.WriteString(w, `{"apiVersion":"dapr.io/v1alpha1","kind":"Configuration","metadata":{"name":"daprsystem"},"spec":{"mtls":{"sentryAddress":"sentry:443"}}}`)
	})
	read, err := c.configuration(t.Context(), p.Process, "dapr-system", "daprsystem")
	require.NoError(t, err)
	require.Equal(t, "sentry:443", read.Spec.MTLS.SentryAddress)
	require.True(t, looked.Load())

	synctest.Test(t, func(t *testing.T) {
		offline, err := connect(c.api.ConfigWithoutNetwork(), "")
		require.NoError(t, err)
		_, err = offline.configuration(t.Context(), p.Process, "dapr-system", "other")
		require.ErrorContains(t, err, `read Configuration dapr-system/other: `)
		require.ErrorContains(t, err, `"other" not found`)
	})
}
