package drivers

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	contrib "github.com/dapr/components-contrib/nameresolution"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/nameresolution"
	"github.com/hyperdapr/dapr/pkg/system/guardtest"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestNameResolution(t *testing.T) {
	for _, tt := range []struct {
		driver        string
		configuration map[string]any
		want          string
	}{
		{"kubernetes", nil, "a-dapr.ns.svc.cluster.local:50002"},
		{"dns", map[string]any{"clusterDomain": "here"}, "a-dapr.ns.svc.here:50002"},
		{"dns", map[string]any{"template": "{{.ID}}.internal:{{.Port}}"}, "a.internal:50002"},
		{"nameformat", map[string]any{"format": "{appid}.example:1"}, "a.example:1"},
	} {
		t.Run(tt.driver, func(t *testing.T) {
			var configuration any
			if tt.configuration != nil {
				configuration = tt.configuration
			}
			r, err := nameresolution.Open(t.Context(), nameresolution.Options{Driver: tt.driver, Configuration: configuration}, telemetry.Discard())
			require.NoError(t, err)
			got, err := r.ResolveID(t.Context(), contrib.ResolveRequest{ID: "a", Namespace: "ns", Port: 50002})
			require.NoError(t, err)
			require.Equal(t, tt.want, got)
			require.NoError(t, r.Close())
		})
	}
}

// Sidecars find each other in a database that they share.
func TestSQLite(t *testing.T) {
	configuration := map[string]any{"connectionString": filepath.Join(t.TempDir(), "apps.db")}
	open := func(appID string, port int) nameresolution.Resolver {
		r, err := nameresolution.Open(t.Context(), nameresolution.Options{
			Driver: "sqlite", Configuration: configuration,
			Instance: contrib.Instance{AppID: appID, Namespace: "ns", Address: "10.0.0.1", DaprHTTPPort: 3500, DaprInternalPort: port},
		}, telemetry.Discard())
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, r.Close()) })
		return r
	}
	open("a", 50002)
	got, err := open("b", 50003).ResolveID(t.Context(), contrib.ResolveRequest{ID: "a", Namespace: "ns"})
	require.NoError(t, err)
	require.Equal(t, "10.0.0.1:50002", got)
}

func TestSQLiteNamesItsLostFile(t *testing.T) {
	guardtest.SkipOnWindows(t)
	file := filepath.Join(t.TempDir(), "apps.db")
	r, err := nameresolution.Open(t.Context(), nameresolution.Options{
		Driver: "sqlite", Configuration: map[string]any{"connectionString": file + "?_busy_timeout=9000", "disableWAL": false},
		Instance: contrib.Instance{AppID: "a", Address: "127.0.0.1", DaprInternalPort: 50002},
	}, telemetry.Discard())
	require.NoError(t, err)
	defer r.Close()
	require.NoError(t, os.Remove(file))
	_, err = r.ResolveID(t.Context(), contrib.ResolveRequest{ID: "started-later"})
	require.ErrorContains(t, err, guardtest.Lost)
}

// cancelling is a log that ends a context when a driver creates a table.
type cancelling func()

func (c cancelling) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "Creating") {
		c()
	}
	return len(line), nil
}

func TestATimeOutDuringTheMigrationOfSQLiteLeavesNoLock(t *testing.T) {
	o := nameresolution.Options{
		Driver: "sqlite", Configuration: map[string]any{"connectionString": filepath.Join(t.TempDir(), "apps.db")},
		Instance: contrib.Instance{AppID: "a", Address: "127.0.0.1", DaprInternalPort: 50002},
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	if first, err := nameresolution.Open(ctx, o, slog.New(slog.NewTextHandler(cancelling(cancel), nil))); err == nil {
		defer first.Close()
	}
	require.Error(t, ctx.Err())
	o.Instance.DaprInternalPort++
	second, err := nameresolution.Open(t.Context(), o, telemetry.Discard())
	require.NoError(t, err)
	require.NoError(t, second.Close())
}

// On a machine without a network that carries multicast, mDNS finds nobody: the
// test is then over after the announcement.
func TestMDNS(t *testing.T) {
	me := contrib.Instance{AppID: "mdns-test", Address: "127.0.0.1", DaprInternalPort: 50002}
	r, err := nameresolution.Open(t.Context(), nameresolution.Options{Driver: "mdns", Instance: me}, telemetry.Discard())
	if err != nil {
		t.Skip("no multicast here: ", err)
	}
	defer func() { require.NoError(t, r.Close()) }()
	got, err := nameresolution.Resolve(t.Context(), r, contrib.ResolveRequest{ID: "mdns-test"})
	if err != nil {
		t.Skip("no multicast here: ", err)
	}
	require.Equal(t, "127.0.0.1:50002", got.Address)
}
