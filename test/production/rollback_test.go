//go:build linux

package production

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// TestRollbackFromEncryption follows the steps of "Turn encryption off" in docs/reference/state.md.
func TestRollbackFromEncryption(t *testing.T) {
	t.Parallel()
	m := newDeployment(t)
	patterns, carts := m.startPatterns(), m.startCarts()
	restartWith := func(edit string) {
		patterns.Stop()
		carts.Stop()
		m.sh("sed -i '" + edit + "' .dapr/components/statestore.yaml")
		patterns, carts = m.startPatterns(), m.startCarts()
	}
	add := func(item string) {
		m.sh(`dapr actor invoke Cart ann add -d '{"name": "` + item + `"}'
			dapr workflow raise-event endless/command -a patterns --or-start cart --input '{"add": "` + item + `"}'`)
		m.await("dapr workflow explain endless -a patterns", item+`"\]`)
	}
	doctor := func() string { return m.sh("dapr doctor || true") } // Other checks depend on the machine.
	m.sh(`dapr workflow run batch -a patterns -i ended --input '["a"]'; dapr workflow run review -a patterns -i waiting --input desk`)
	add("private-hat")
	m.awaitStatus("ended", "COMPLETED")
	require.NotContains(t, m.rows(), "private-")

	restartWith("/encryptActorState/s/true/false/")
	require.Regexp(t, `carts still has 1 row .*\|\|ann\|\|items`, doctor())
	add("cap")
	m.sh(`dapr workflow raise-event waiting/decision -a patterns --input '{"approved": true}'`)
	m.awaitStatus("waiting", "COMPLETED")
	require.Regexp(t, `patterns still has \d\d+ rows`, doctor(), "instances stay encrypted after their end")
	m.sh("dapr workflow purge -a patterns --all; dapr workflow run review -a patterns -i later --input chair")

	// Continue-as-new has replaced the history, but older sidecars still refuse the instance.
	require.Regexp(t, `patterns still has 1 row .*\|\|endless\|\|metadata`, doctor())
	m.sh("dapr workflow terminate endless -a patterns")
	m.awaitStatus("endless", "TERMINATED")
	m.sh("dapr workflow purge endless -a patterns")
	add("tie")
	found := doctor()
	for _, app := range []string{"carts", "patterns"} {
		require.Contains(t, found, app+" has no encrypted row of an actor or a workflow")
		require.Regexp(t, app+" writes with .* encrypts 0 rows", found)
	}

	restartWith("/primaryEncryptionKey/,+1d")
	require.Contains(t, m.sh("dapr actor state Cart ann"), "private-hat")
	add("bag")
	m.sh(`dapr workflow raise-event later/decision -a patterns --input '{"approved": true}'`)
	m.awaitStatus("later", "COMPLETED")
}
