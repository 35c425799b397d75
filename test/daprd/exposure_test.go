package daprd

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

const exposedResources = `
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: events}
spec: {type: pubsub.in-memory, version: v1}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: nightly}
spec: {type: bindings.cron, version: v1, metadata: [{name: schedule, value: "@every 24h"}, {name: route, value: /tasks/nightly}]}
`

func TestTheCheckOfWhatAHostNameExposes(t *testing.T) {
	t.Parallel()
	// guarded is the prefix of the paths on which the app checks the token.
	var guarded atomic.Value
	guarded.Store("/nothing")
	port := rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasPrefix(r.URL.Path, guarded.Load().(string)) && r.Header.Get("Dapr-Api-Token") != "secret":
			w.WriteHeader(http.StatusUnauthorized)
		case r.URL.Path == "/dapr/subscribe":
			fmt.Fprint(w, `[{"pubsubname": "events", "topic": "paid", "route": "Payments/paid"}]`)
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	s := rig.StartSidecar(t, "shop", rig.Given{AppPort: port, Resources: exposedResources, Env: []string{"APP_API_TOKEN=secret"}})
	s.WaitFor("/v1.0/healthz?events=true")

	for _, c := range []struct{ guarded, query, refusal string }{
		{"/", "", ""},
		{"/", "prefix=/", ""},
		{"/nothing", "", "GET /dapr/subscribe without APP_API_TOKEN with 200"},
		{"/dapr/", "", "GET /dapr-deploy-check without APP_API_TOKEN with 404"},
		{"/dapr/", "prefix=/", ""},
		{"/nothing", "prefix=/api&prefix=/assets/", ""},
		{"/nothing", "prefix=/", "the prefix / includes the sidecar's route /Payments/paid"},
		{"/nothing", "prefix=/api&prefix=/pay", "the prefix /pay includes"},
		{"/nothing", "prefix=/PAYMENTS/paid/", "route /Payments/paid"},
		{"/nothing", "prefix=/tasks", "route /tasks/nightly"},
	} {
		guarded.Store(c.guarded)
		answer := s.Call(http.MethodGet, symptom.ExposurePath+"?"+c.query, "")
		if c.refusal == "" {
			assert.Equal(t, http.StatusNoContent, answer.Status, "%v: %s", c, answer.Body)
			continue
		}
		assert.Equal(t, http.StatusPreconditionFailed, answer.Status, c)
		assert.Contains(t, answer.Body, c.refusal, c)
	}
}
