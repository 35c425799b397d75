package sidecar

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func componentYAML(name, typ, more string) string {
	return fmt.Sprintf("---\napiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: %s}\nspec: {type: %s, version: v1}\n%s\n", name, typ, more)
}

func subscriptionYAML(name, pubsub, topic string) string {
	return fmt.Sprintf("---\napiVersion: dapr.io/v2alpha1\nkind: Subscription\nmetadata: {name: %s}\nspec: {pubsubname: %s, topic: %s, routes: {default: /%[1]s}}\n",
		name, pubsub, topic)
}

// homeWithDefaults returns a home directory with components like those of dapr init.
func homeWithDefaults(t *testing.T) string {
	t.Helper()
	home := t.TempDir()
	dir := filepath.Join(home, ".dapr", "components")
	require.NoError(t, os.MkdirAll(dir, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "c.yaml"), []byte(memoryStore+componentYAML("pubsub", "pubsub.in-memory", "")), 0o600))
	return home
}

func (r *running) waitLog(text string) {
	r.t.Helper()
	eventually.True(r.t, func() bool { return strings.Contains(r.log.String(), text) }, "the log has %q", text)
}

// requireWarnings reloads the sidecar. Then each text must be in the log once, and there must be no other warning.
func (r *running) requireWarnings(texts ...string) {
	r.t.Helper()
	r.reload <- struct{}{}
	r.waitLog("Dapr has reloaded")
	log := r.log.String()
	for _, text := range texts {
		require.Equal(r.t, 1, strings.Count(log, text), text)
	}
	require.Equal(r.t, len(texts), strings.Count(log, "level=warning")-strings.Count(log, "API call failed"))
}

func TestSubscriptionsWithoutEventsGetOneWarning(t *testing.T) {
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `[{"pubsubname":"bus","topic":"orders","route":"/bill"},{"pubsubname":"bus","topic":"orders","route":"/mail"},
			{"pubsubname":"bus","topic":"same","route":"/same"},{"pubsubname":"bsu","topic":"t","route":"/t"}]`)
	}))
	t.Cleanup(app.Close)
	r := startSidecar(t, homeWithDefaults(t), map[string]string{"r.yaml": componentYAML("bus", "pubsub.in-memory", "") +
		subscriptionYAML("first", "bus", "news") + subscriptionYAML("second", "bus", "news") + subscriptionYAML("same", "bus", "same") +
		subscriptionYAML("hidden", "pubsub", "t"),
	}, "--app-id", "a", "--app-port", app.URL[strings.LastIndex(app.URL, ":")+1:])
	r.waitLog("ready with components: bus (pubsub.in-memory); subscriptions: bus/news, bus/same, bus/orders")
	r.requireWarnings(
		"(listed by the app, route /bill) gets no events, because a topic has only one subscription, and another one counts (listed by the app, route /mail)",
		"route /second) gets no events, because a topic has only one subscription",
		"no pub/sub component bsu: add one",
		"no pub/sub component pubsub: the default components in ",
	)
}

func TestEventsWithoutAnAppPortGetOneWarning(t *testing.T) {
	const tick = "---\napiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: tick}\n" +
		"spec: {type: bindings.cron, version: v1, metadata: [{name: schedule, value: '@every 1h'}]}\n"
	r := startSidecar(t, t.TempDir(), map[string]string{"r.yaml": componentYAML("bus", "pubsub.in-memory", "") + subscriptionYAML("s", "bus", "t") + tick}, "--app-id", "a")
	r.waitLog("ready with components: bus (pubsub.in-memory), tick (bindings.cron); subscriptions: none")
	r.requireWarnings("route /s) gets no events, because the app has no port: set --app-port", "no events of binding tick, because it has no port: set --app-port")
}

func TestFirstCallOfAnAbsentComponentSaysWhy(t *testing.T) {
	const policy = "---\napiVersion: dapr.io/v1alpha1\nkind: Resiliency\nmetadata: {name: r}\n" +
		"spec: {policies: {timeouts: {t: 1s}}, targets: {components: {theirs: {outbound: {timeout: t}}, ordrs: {outbound: {timeout: t}}}}}\n"
	r := startSidecar(t, homeWithDefaults(t), map[string]string{
		"r.yaml": componentYAML("orders", "state.in-memory", "") + componentYAML("theirs", "state.in-memory", "scopes: [b]") + policy,
	}, "--app-id", "a")
	r.waitReady("/v1.0/healthz")
	require.NotContains(t, r.log.String(), "the app has no component")
	for _, store := range []string{"statestore", "statestore", "theirs", "theirs", "unknown", "pubsub"} {
		code, _ := r.call("GET", "/v1.0/state/"+store+"/k", "")
		require.Equal(t, http.StatusBadRequest, code)
	}
	r.requireWarnings(
		"the app has no component statestore: the default components in ",
		"it is only for other apps; add a to its scopes",
		"spec.targets.components.ordrs: no file gives the app a a component \\\"ordrs\\\", so these policies have no effect; did you mean orders?",
	)
	_, report := r.call("GET", "/v1.0-alpha1/symptoms", "")
	require.Contains(t, report, `"kind":"component","name":"unknown"`, "one call is enough for dapr doctor")
}

func TestSummaryIsShort(t *testing.T) {
	var all strings.Builder
	for i := range maxListed + 3 {
		all.WriteString(componentYAML(fmt.Sprintf("s%02d", i), "state.in-memory", ""))
	}
	r := startSidecar(t, t.TempDir(), map[string]string{"r.yaml": all.String()}, "--app-id", "a")
	r.waitLog("s09 (state.in-memory) and 3 more; subscriptions: none")
}
