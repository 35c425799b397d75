package actors

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/hyperdapr/dapr/test/helpers/counters"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// chaosHost is a sidecar with its app.
type chaosHost struct {
	rig.Node
	app *counters.App
}

// chaosStore is a state store.
type chaosStore struct {
	name, sidecar string
	// setting is the metadata that gets the result of start.
	setting string
	start   func(testing.TB) string
	// locks means that a host that stops within a transaction holds up the other hosts.
	locks bool
}

// chaosCluster has three of each.
type chaosCluster struct {
	*rig.Cluster
	store   chaosStore
	history counters.History
	hosts   []*chaosHost
}

func newChaosCluster(t *testing.T, store chaosStore) *chaosCluster {
	t.Helper()
	c := &chaosCluster{Cluster: rig.NewCluster(t, 3), store: store}
	home, database := t.TempDir(), store.start(t)
	for i := range 3 {
		host := &chaosHost{Node: rig.Node{Name: fmt.Sprintf("host-%d", i)}}
		linked := regexp.MustCompile(`127\.0\.0\.1:\d+`).ReplaceAllStringFunc(database, func(address string) string { return c.Link(address, &host.Node) })
		g := c.Join(&host.Node)
		g.Home, g.Program, g.Resources = home, store.sidecar, rig.ActorStore(store.name, store.setting, linked)
		host.Start = func() { // the app begins anew with its sidecar
			host.app = &counters.App{Host: host.Name, Sidecar: host.URL, Client: c.Client, History: &c.history}
			g.AppPort = rig.ServeApp(t, host.app.Handler())
			host.Process = rig.StartSidecar(t, "counters", g).Process
		}
		host.Start()
		c.hosts = append(c.hosts, host)
	}
	return c
}
