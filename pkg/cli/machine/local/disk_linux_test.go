package local

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/test/helpers/smalldisk"
)

func TestStartWaitsForRoom(t *testing.T) {
	l := layout.Layout{Root: smalldisk.New(t, 2)}
	makeRoom := smalldisk.Fill(t, l.Root)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "pubsub.yaml"), []byte(`
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: pubsub}
spec: {type: pubsub.jetstream, version: v1, metadata: [{name: natsURL, value: "local://broker"}]}`), 0o600))
	all, err := resource.LoadFolders([]string{dir}, resource.Filter{})
	require.NoError(t, err)

	var warnings []string
	u := Use{Layout: l, Program: "/none", Components: resource.Select[*resource.Component](all), Warn: func(text string) {
		warnings = append(warnings, text)
		if len(warnings) == 1 {
			makeRoom()
		}
	}}
	require.NoError(t, u.Start(t.Context()))
	require.Len(t, warnings, 2)
	require.Equal(t, "Waiting to start the local service: the disk of "+l.LocalService()+" is full; free some space there", warnings[0])
	require.Contains(t, warnings[1], "/none is missing", "it has gone on to start the program")
}
