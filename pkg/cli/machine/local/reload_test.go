package local

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

func TestEachReloadRetriesAServiceThatDidNotStart(t *testing.T) {
	dir := t.TempDir()
	const pubsub = `{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: events},
  spec: {type: pubsub.jetstream, version: v1, metadata: [{name: natsURL, value: "local://broker"}]}}`
	require.NoError(t, os.WriteFile(filepath.Join(dir, "pubsub.yaml"), []byte(pubsub), 0o600))
	all, err := resource.LoadFolders([]string{dir}, resource.Filter{})
	require.NoError(t, err)

	u := Use{Layout: layout.Layout{Root: t.TempDir()}, Program: filepath.Join(dir, "no-such-program"), Warn: func(string) {}}
	require.NoError(t, u.Start(t.Context()))
	defer u.Close()
	require.NoError(t, u.FollowReloads(t.Context(), func() []*resource.Component { return resource.Select[*resource.Component](all) }))
	for range 2 {
		err := localservice.AskToStart(t.Context(), environ.Get(u.SidecarEnv, localservice.ProviderEnv))
		require.ErrorContains(t, err, "no-such-program", "the sidecar gets the cause")
	}
}
