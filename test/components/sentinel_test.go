package components

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/blocks/middleware"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestSentinel(t *testing.T) {
	const typ = "middleware.http.sentinel"
	t.Parallel()
	b := middleware.New(telemetry.Discard())
	open(t, b.Components(), typ, settings{"appName": "shop", "logDir": t.TempDir(), "flowRules": `[{"resource": "GET:/limited", "threshold": 0}]`})
	configuration := resource.NewConfiguration()
	configuration.Spec.HTTPPipeline.Handlers = []resource.Handler{{Name: name, Type: typ}}
	pipeline := b.ForAPI(configuration)
	url := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.NoError(t, pipeline(w, r, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })))
	}))
	for path, want := range map[string]int{"/limited": http.StatusTooManyRequests, "/free": http.StatusNoContent} {
		status, _ := send(t, http.MethodGet, url+path, "")
		assert.Equal(t, want, status, path)
	}
}
