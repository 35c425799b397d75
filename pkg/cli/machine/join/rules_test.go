package join

import (
	"net/http"
	"net/url"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRules(t *testing.T) {
	const dapr = "POST /dapr.proto.runtime.v1.Dapr/"
	for want, requests := range map[rule][]string{
		{noShutdown, true}: {
			"POST /v1.0/shutdown", "POST /v1.0/shutdown/", "POST //v1.0//shutdown", "POST /v1.0/./shutdown?a=b", "POST /v1.0/state/../shutdown",
			"POST /../v1.0/shutdown", "POST /v1.0/%73hutdown", "POST /v1.0%2Fshutdown", "POST /v1.0/a%2Fb/../shutdown", "POST /v1.0/a%2Fb|/../shutdown",
			"POST /v1.0/x/%2E%2E/shutdown", "POST /V1.0/Shutdown", "POST http://localhost/v1.0/shutdown", "PUT /v1.0-alpha1/pause", dapr + "Shutdown",
		},
		{noSessions, true}: {"GET /v1.0-alpha1/join"},
		{noActors, false}: {
			"PUT /v1.0/actors/cart/1/state", "POST /v1.0/actors/cart/a%2Fb/timers/t", "DELETE /v1.0/actors/cart/1/timers/t",
			dapr + "SubscribeActorEventsAlpha1", dapr + "ExecuteActorStateTransaction", dapr + "RegisterActorTimer", dapr + "UnregisterActorTimer",
		},
		{noWorkers, false}: {"POST /TaskHubSidecarService/GetWorkItems", "POST /TaskHubSidecarService/CompleteActivityTask"},
		{noStreams, false}: {dapr + "SubscribeTopicEventsAlpha1", dapr + "SubscribeTopicEvents"},
		{noUpdates, false}: {"GET /v1.0/configuration/store/subscribe", "GET /v1.0-alpha1/configuration/store/subscribe?key=a"},
		{}: {
			"GET /", "POST /shutdown", "GET /v1.0/state/store/shutdown", "POST /v1.0/invoke/shop/method/v1.0/shutdown",
			"PUT /v1.0/actors/cart/1/method/state", "GET /v1.0/actors/cart/1/state/key", "PUT /v1.0/actors/cart/1/reminders/r",
			"GET /v1.0/configuration/subscribe", "POST /v1.0/workflows/dapr/1/pause", "POST /shop.Orders/Shutdown",
			dapr + "InvokeActor", dapr + "SubscribeConfiguration", "POST /TaskHubSidecarService/WaitForInstanceCompletion",
		},
	} {
		for _, request := range requests {
			method, target, _ := strings.Cut(request, " ")
			u, err := url.ParseRequestURI(target)
			require.NoError(t, err)
			assert.Equal(t, want, ruleFor(method, u), request)
		}
	}
}

func FuzzRules(f *testing.F) {
	f.Add("/v1.0/a%2Fb/../shutdown/")
	f.Add("//v1.0/./shutdown?x")
	f.Fuzz(func(t *testing.T, target string) {
		u, err := url.ParseRequestURI(target)
		if err != nil {
			return
		}
		got := ruleFor(http.MethodPost, u)
		for _, p := range []string{u.Path, u.RawPath, u.EscapedPath()} {
			if path.Clean(p) == "/v1.0/shutdown" {
				require.True(t, got.always)
			}
		}
	})
}
