package pubsub_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
	"github.com/hyperdapr/dapr/pkg/runtime/apifilter"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestTheRoutesForOperatorsObeyTheTokenAndTheAPILists(t *testing.T) {
	routes := pubsub.New(pubsub.Options{AppID: "a", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("a")}).Routes()
	call := func(o httpapi.Options, request string) (status int, reached bool) {
		o.Routes = routes
		method, tail, _ := strings.Cut(request, " ")
		w := httptest.NewRecorder()
		httpapi.New(o).ServeHTTP(w, httptest.NewRequest(method, topicapi.Path+tail, nil))
		return w.Code, w.Code == http.StatusOK || strings.Contains(w.Body.String(), "ERR_PUBSUB_NOT_FOUND")
	}
	for _, request := range []string{"GET ", "GET /p", "GET /p/events", "POST /p/replay", "POST /p/purge", "POST /p/unsubscribe"} {
		_, reached := call(httpapi.Options{}, request)
		require.True(t, reached, request)
		status, _ := call(httpapi.Options{Token: "secret"}, request)
		require.Equal(t, http.StatusUnauthorized, status, request)
		for _, filter := range []apifilter.Filter{
			{Denied: []apifilter.Rule{{Name: "subscribe", Version: "v1alpha1", Protocol: apifilter.HTTP}}},
			{Allowed: []apifilter.Rule{{Name: "publish", Version: "v1", Protocol: apifilter.HTTP}}},
		} {
			_, reached = call(httpapi.Options{Settings: httpapi.Settings{Filter: filter}}, request)
			require.False(t, reached, request)
		}
	}
}
