package regressions

import (
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// A world is the servers of one run, and the network between them and the sidecar.
type world struct {
	resources string
	cables    []*servers.Cable
	network   rig.Node
}

func newWorld(t *testing.T, s scenario, service string) *world {
	t.Helper()
	w := new(world)
	connect := func(server string) string {
		if s.Outage == "silence" {
			server = (&rig.Cluster{T: t}).Link(server, &w.network)
		}
		cable := servers.NewCable(t, server)
		w.cables = append(w.cables, cable)
		return cable.Address
	}
	addresses := map[string]string{"redis": connect(servers.Redis(t)), "sqlite": filepath.Join(t.TempDir(), "state.db")}
	if s.Store == "postgresql" || slices.ContainsFunc(s.flows, func(f flow) bool { return f.Operation == "query" }) {
		database, err := url.Parse(servers.Postgres(t))
		require.NoError(t, err)
		database.Host = connect(database.Host)
		addresses["postgresql"] = fmt.Sprint(database, "&pool_max_conns=", s.Connections)
	}
	w.resources = s.resources(addresses[s.Store], addresses["redis"], service, addresses["postgresql"])
	return w
}

// disturb makes the servers distant, and returns when the scenario's outage is over.
func (w *world) disturb(s scenario, machine *rig.Machine) {
	for _, cable := range w.cables {
		cable.SetDelay(time.Duration(s.DistanceMS) * time.Millisecond)
	}
	time.Sleep(outageStart)
	switch s.Outage {
	case "silence":
		w.network.Cut.Store(true)
		defer w.network.Cut.Store(false)
	case "reset":
		for _, cable := range w.cables {
			cable.Pull()
			defer cable.Plug()
		}
	case "control plane":
		machine.Service.Kill()
		defer machine.StartService()
	}
	time.Sleep(time.Duration(s.OutageSeconds) * time.Second)
}

// resources returns the components and their policy. store and reports are what their drivers connect to, and reports may
// be empty.
func (s scenario) resources(store, broker, service, reports string) string {
	component := func(name, driver, metadata string, values ...any) string {
		return fmt.Sprintf("{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: %s}, spec: {type: %s, version: v1, metadata: [%s]}}",
			name, driver, fmt.Sprintf(metadata, values...))
	}
	setting := "connectionString"
	if s.Store == "redis" {
		setting = "redisHost"
	}
	documents := []string{
		rig.ActorStore(s.Store, setting, store),
		component("broker", "pubsub.redis", "{name: redisHost, value: %q}", broker),
		component("service", "bindings.http", "{name: url, value: %q}", service),
	}
	if reports != "" {
		documents = append(documents, component("reports", "bindings.postgresql", "{name: connectionString, value: %q}", reports))
	}
	var policies, outbound string
	if s.TimeoutSeconds > 0 {
		policies += fmt.Sprintf("timeouts: {usual: %ds},", s.TimeoutSeconds)
		outbound += "timeout: usual,"
	}
	if s.Retries > 0 {
		policies += fmt.Sprintf("retries: {usual: {policy: constant, duration: 4s, maxRetries: %d}},", s.Retries)
		outbound += "retry: usual,"
	}
	if policies != "" {
		documents = append(documents, fmt.Sprintf("{apiVersion: dapr.io/v1alpha1, kind: Resiliency, metadata: {name: shop}, spec: {policies: {%s}, "+
			"targets: {components: {store: %s, broker: %[2]s, service: %[2]s}}}}", policies, "{outbound: {"+outbound+"}}"))
	}
	return "---\n" + strings.Join(documents, "\n---\n")
}
