//go:build linux

package production

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// TestUnsignedPilot moves a pilot without signing or encryption to the profile. Sentry allows no clock skew, so that
// its certificates begin after the pilot's events, as they do in a real move.
func TestUnsignedPilot(t *testing.T) {
	t.Parallel()
	m := newDeploymentWith(t, "{enabled: true, allowedClockSkew: 1ms}")
	m.sh(`mkdir pilot
		cp checkout/shop/resources/components.yaml pilot
		echo '{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: statestore}, spec: {type: state.sqlite, version: v1,
		  metadata: [{name: connectionString, value: pilot.db}, {name: actorStateStore, value: "true"}]}}' > pilot/store.yaml
		echo '{apiVersion: dapr.io/v1alpha1, kind: Configuration, metadata: {name: pilot}, spec: {workflow: {onFailure: [{action: stall}]}}}' > pilot.yaml`)
	const ofPilot = " --app-id patterns --resources-path pilot --config pilot.yaml"
	pilot := m.start("dapr run"+ofPilot+" -- python3 patterns/python/app.py", "work item stream established")
	m.await(`dapr workflow run batch -i ended --input '["a"]'`, "started successfully")
	m.sh(`dapr workflow run review -i waiting --input private-desk; dapr workflow run quote -i stalled --input '["nothing"]'`)
	m.awaitStatus("ended", "COMPLETED")
	m.awaitStatus("stalled", "STALLED") // The activity's failure waits in the inbox.
	m.await("dapr workflow history waiting", "TimerCreated")
	pilot.Stop()
	m.sh("dapr state export --output-file pilot.state" + ofPilot)

	const importing = "dapr state import --app-id patterns --input-file pilot.state"
	require.Contains(t, m.sh("! "+importing+" --dry-run"), "add --sign-histories")
	require.Contains(t, m.sh("! "+importing+" --sign-histories"+ofPilot), "the target does not sign")
	for range 2 {
		require.Regexp(t, `Signed the unsigned histories of [3-9] workflows`, m.sh(importing+" --sign-histories --replace --yes"))
	}
	require.NotContains(t, m.rows(), "private-")

	m.startPatterns()
	require.Contains(t, m.sh("dapr workflow history ended"), "ExecutionCompleted")
	m.sh(`dapr workflow raise-event waiting/decision --input '{"approved": true}'`)
	m.awaitStatus("waiting", "COMPLETED")
	m.await("dapr workflow retry stalled --give-up || true; dapr workflow list", " stalled +FAILED")
	history := m.sh("dapr workflow history stalled -o json")
	require.Contains(t, history, "unknown item")
	require.NotContains(t, history, "TAMPERED")
}
