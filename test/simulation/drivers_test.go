package simulation

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"

	contribpubsub "github.com/dapr/components-contrib/pubsub"
	contribstate "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/nameresolution"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/storetest"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// backends are the models as one sidecar reaches them.
type backends struct {
	store                 *statetest.Model
	broker                *brokerServer
	storeLink, brokerLink statetest.Link
	// world has the pods for the name resolver.
	world *world
}

// allBackends has the backends of all running histories. The setting "backends" of a component has the key.
var allBackends sync.Map

func findBackends(settings map[string]string) backends {
	found, _ := allBackends.Load(settings["backends"])
	b, _ := found.(backends)
	return b
}

func init() {
	state.Drivers.Register("state.model", func(*slog.Logger) contribstate.Store { return statetest.NewDriver(false, connectStore) })
	state.Drivers.Register("state.indexed-model", func(*slog.Logger) contribstate.Store { return statetest.NewDriver(true, connectStore) })
	state.Drivers.ObeyContext("state.model", "state.indexed-model")
	pubsub.Drivers.Register("pubsub.model", func(*slog.Logger) contribpubsub.PubSub { return new(brokerDriver) })
	pubsub.Drivers.ObeyContext("pubsub.model")
	nameresolution.Drivers.Register("nameresolution.model", func(*slog.Logger) nameresolution.Resolver { return new(resolver) })
}

func connectStore(settings map[string]string) (*statetest.Model, statetest.Link) {
	b := findBackends(settings)
	return b.store, b.storeLink
}

func (d *brokerDriver) Init(_ context.Context, m contribpubsub.Metadata) error {
	b := findBackends(m.Properties)
	d.broker, d.link, d.group = b.broker, b.brokerLink, cmp.Or(m.Properties["consumerID"], "all")
	return nil
}

// faultless returns a component whose model has no faults.
func faultless(t *testing.T, componentType string) component.Spec {
	t.Helper()
	direct := func(_ context.Context, _ bool, operation func() error) error { return operation() }
	key := fmt.Sprintf("%p", t)
	allBackends.Store(key, backends{store: new(statetest.Model), broker: newBroker(), storeLink: direct, brokerLink: direct})
	t.Cleanup(func() { allBackends.Delete(key) })
	return component.Spec{Name: "model", Type: componentType, Version: "v1", Metadata: map[string]string{"backends": key}}
}

func TestStoreModel(t *testing.T) {
	for _, componentType := range []string{"state.model", "state.indexed-model"} {
		t.Run(componentType, func(t *testing.T) {
			spec := faultless(t, componentType)
			statetest.Run(t, spec, statetest.TTL)
			statetest.RunDurable(t, spec)
		})
	}
}

func TestBrokerModel(t *testing.T) {
	tier.Second(t, "waits for retries in real time")
	pubsubtest.Run(t, pubsubtest.Broker{Component: faultless(t, "pubsub.model"), Durable: true})
}

func TestSchedulerStoreModel(t *testing.T) {
	storetest.Run(t, func(*testing.T) storetest.Subject {
		store := storetest.NewMemory()
		return storetest.Subject{Open: func() scheduler.Store { return store }}
	})
}
