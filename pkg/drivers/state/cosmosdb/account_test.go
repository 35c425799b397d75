package cosmosdb

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func init() {
	state.Drivers.Register("state.azure.cosmosdb", func(l *slog.Logger) contrib.Store { return New(telemetry.ForDriver(l)) })
}

// service is a mock of an account with one container.
type service struct {
	level   string
	regions int
	hasTTL  atomic.Bool
	reads   atomic.Int32 // of the container
}

// start returns the settings of a component.
func (s *service) start(t *testing.T) map[string]string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/" {
			region := `{"name": "one", "databaseAccountEndpoint": "http://` + r.Host + `"}`
			fmt.Fprintf(w, `{"writableLocations": [%s], "readableLocations": [%[1]s%s], "userConsistencyPolicy": {"defaultConsistencyLevel": %q}}`,
				region, strings.Repeat(","+region, s.regions-1), s.level)
			return
		}
		s.reads.Add(1)
		fmt.Fprintf(w, `{"id": "state"%s}`, map[bool]string{true: `, "defaultTtl": -1`}[s.hasTTL.Load()])
	}))
	t.Cleanup(server.Close)
	return map[string]string{"url": server.URL, "masterKey": "a2V5", "database": "db", "collection": "state"}
}

func TestSymptomsOfTheAccountAndTheContainer(t *testing.T) {
	const expiry, consistency = "the deletion of expired values in the state store shop", "strong consistency in the state store shop"
	for _, tt := range []struct {
		level          string
		regions        int
		hasTTL, actors bool
		want           map[string]string
	}{
		{"Session", 1, false, true, map[string]string{expiry: "--ttl=-1", consistency: "level Session,"}},
		{"Session", 1, true, false, nil},
		{"Eventual", 1, true, true, map[string]string{consistency: "--default-consistency-level Strong"}},
		{"BoundedStaleness", 1, true, true, nil},
		{"BoundedStaleness", 2, true, true, map[string]string{consistency: "in several regions"}},
		{"Strong", 2, true, true, nil},
	} {
		account := &service{level: tt.level, regions: tt.regions}
		account.hasTTL.Store(tt.hasTTL)
		settings := account.start(t)
		settings["actorStateStore"] = strconv.FormatBool(tt.actors)
		rules := statetest.Patient(t)
		rules.Symptoms = diagnostics.New(telemetry.Discard())
		b := state.New(state.Options{AppID: "app", Rules: rules, Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
		require.NoError(t, b.Components().Open(t.Context(), component.Spec{Name: "shop", Type: "state.azure.cosmosdb", Version: "v1", Metadata: settings}))
		found := rules.Symptoms.Report(t.Context()).Symptoms
		require.Len(t, found, len(tt.want), tt)
		for _, s := range found {
			require.Contains(t, tt.want, s.Name, tt)
			require.Contains(t, s.Error, tt.want[s.Name], tt)
		}
		require.NoError(t, b.Components().Close(t.Context(), "shop"))
	}
}

func TestAContainerIsReadAgainOnlyUntilItIsRight(t *testing.T) {
	account, s := &service{level: "Strong", regions: 1}, New(telemetry.ForDriver(telemetry.Discard())).(*store)
	require.NoError(t, s.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: account.start(t)}}))
	later := func() map[string]string {
		s.readAt.Store(new(time.Now().Add(-rereadAfter)))
		return s.SettingsWithoutEffect(t.Context(), true)
	}
	account.hasTTL.Store(true)
	require.Len(t, s.SettingsWithoutEffect(t.Context(), true), 1, "the last read is recent")
	eventually.True(t, func() bool { return len(later()) == 0 }, "the store finds the time to live")
	reads := account.reads.Load()
	require.Empty(t, later())
	require.Equal(t, reads, account.reads.Load())
}
