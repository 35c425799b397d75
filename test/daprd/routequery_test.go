package daprd

import (
	"io"
	"net/http"
	"sync"
	"testing"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

func TestConfiguredRoutesKeepTheirQueries(t *testing.T) {
	t.Parallel()
	var seen sync.Map
	port := httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		seen.Store(r.Method+" "+r.RequestURI, true)
		if r.URL.Path == "/dapr/subscribe" {
			_, _ = io.WriteString(w, `[{"pubsubname":"bus","topic":"a","route":"a%2Fb c?v=2&to=x y"}, {"pubsubname":"bus","topic":"b","route":"/50%/#"}]`)
		}
	})
	s := start(t, "shop", rig.Given{Args: []string{"--app-port", port}, Resources: component("bus", "pubsub.in-memory") +
		component("timer", "bindings.cron", "schedule=@every 100ms", "route=/tick?v=3") + `---
apiVersion: dapr.io/v1alpha1
kind: HTTPEndpoint
metadata: {name: outside}
spec: {baseUrl: "http://127.0.0.1:` + port + `/api?v=4"}
`})
	s.Call(http.MethodGet, "/v1.0/invoke/outside/method/m?off=50%", "")
	for _, want := range []string{"POST /a%2Fb%20c?v=2&to=x%20y", "POST /50%25/%23", "OPTIONS /tick?v=3", "POST /tick?v=3", "GET /api/m?v=4&off=50%"} {
		s.Await(want, func() bool {
			s.Call(http.MethodPost, "/v1.0/publish/bus/a", "{}")
			s.Call(http.MethodPost, "/v1.0/publish/bus/b", "{}")
			_, ok := seen.Load(want)
			return ok
		})
	}
}
