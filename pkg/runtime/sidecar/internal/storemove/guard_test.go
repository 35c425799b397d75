package storemove_test

import (
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/sidecar/internal/storemove"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Production often runs in the namespace default, and only staging has a name.
func TestAnAppWithItsOwnSchedulerNotesItsNamespace(t *testing.T) {
	for _, namespace := range []string{"default", "production"} {
		atSite(t, func(t *testing.T, s *site) {
			t.Helper()
			app := storemove.App{Namespace: namespace, ID: "shop", States: s.states, Scheduler: s.client()}
			go storemove.NewGuard(app, storemove.GuardOptions{Log: telemetry.Discard()}).Work(t.Context())
			app.Scheduler.HandleReminders([]string{"Cart"}, nil)
			time.Sleep(time.Second)
			// The note is named after the namespace of the site's block.
			note, err := lastDriver.Get(t.Context(), &contrib.GetRequest{Key: "shop||dapr.internal.store||store||namespace-v1-default"})
			require.NoError(t, err)
			require.NotEmpty(t, note.Data, namespace)
		})
	}
}
