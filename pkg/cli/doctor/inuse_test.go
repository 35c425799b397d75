package doctor

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

func TestWhatRunningAppsUse(t *testing.T) {
	m := ThisMachine(layout.Layout{Root: t.TempDir()}, installSource(t, "1.2.3"), nil, nil, nil)
	linted := filepath.Join(m.Layout.Components(), "db.yaml")
	write(t, linted, yamlOf("db", "state.redsi", "[]"))
	own := t.TempDir()
	write(t, filepath.Join(own, "events.yaml"), yamlOf("events", "pubsub.in-memory", "[]"))
	shared := instances.Settings{Folders: []string{own}, Errors: []string{"store.yaml:5: no such type", linted + ":5: in the sidecar's words"}}
	register(t, m, instances.Instance{AppID: "a", PID: 1, Settings: shared})
	register(t, m, instances.Instance{AppID: "b", PID: 2, Settings: shared})

	found, err := checkInUse(t.Context(), m)
	require.NoError(t, err)
	require.Len(t, found, 1, "one finding for both apps, and none for what the check of the default directory reports")
	require.Equal(t, Error, found[0].Level)
	require.Equal(t, "a, b: store.yaml:5: no such type", found[0].Found)
	require.Contains(t, found[0].Fix, own)
	require.Len(t, m.components(), 2, "db, and events once")

	closed := notOpen(instances.Instance{AppID: "a", Settings: shared, Components: []instances.Component{
		{Name: "open", Open: true}, {Name: "slow", Problem: instances.Starting}, {Name: "store", Problem: shared.Errors[0]}, {Name: "optional", Problem: "refused"},
	}})
	require.Len(t, closed, 1)
	require.Equal(t, "the sidecar of a has not opened the component optional: refused", closed[0].Found)
}

func TestSidecarsOfATest(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "my files", "dapr-test-123")
	register(t, &Machine{Layout: layout.Layout{Root: filepath.Join(dir, layout.FolderName)}}, instances.Instance{AppID: "a", PID: 7})
	resources := filepath.Join(dir, "resources", "0")
	for _, argument := range []string{resources, `"` + resources + `"`} {
		for abandoned, want := range map[bool]Level{false: OK, true: Warning} {
			m := &Machine{Abandoned: func(instances.Instance) bool { return abandoned }}
			f, ok := m.ofTest(7, "daprd --resources-path "+argument+" --app-id a --config "+filepath.Join(dir, "config.yaml"))
			require.True(t, ok)
			require.Equal(t, want, f.Level, f.Found)
		}
	}
	_, ok := new(Machine).ofTest(7, "daprd --resources-path components --app-id a")
	require.False(t, ok)
}
