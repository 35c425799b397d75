// Package configuration is the building block that reads an app's settings from a configuration
// store, and tells the app when they change.
package configuration

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"slices"

	contrib "github.com/dapr/components-contrib/configuration"
	contribmetadata "github.com/dapr/components-contrib/metadata"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Items are settings by key. An item without a value means that the key was deleted.
type Items = map[string]*contrib.Item

// Driver is the driver of a configuration store. If it cannot take every key, it is also a driver.KeyChecker.
type Driver interface {
	Init(context.Context, contrib.Metadata) error
	// Get reads the items with the keys, or all items if there are no keys.
	Get(context.Context, *contrib.GetRequest) (*contrib.GetResponse, error)
	// Watch calls changed with each item that changes: one of the keys, or any if there are no
	// keys. It calls watching once, when the subscription is active. From then on it misses no
	// change. It returns when the context ends, or with an error when it could miss a change, such
	// as after a lost connection. The functions do not block for long.
	Watch(ctx context.Context, req *contrib.SubscribeRequest, watching func(), changed func(Items)) error
	io.Closer
}

// Drivers lists the compiled-in drivers of configuration stores.
var Drivers component.Registry[Driver]

// Options configures a Block. Only App and Namespace are optional.
type Options struct {
	// App gets the changes that it subscribed to over HTTP. It is nil if the app takes no calls.
	App *app.Channel
	// Namespace is the app's namespace. It is empty outside Kubernetes.
	Namespace string
	// Rules are the declared policies for calls of stores, and for calls of the app with changes.
	Rules   *resiliency.Rules
	Log     *slog.Logger
	Metrics *telemetry.Metrics
}

// Block reads settings and follows their changes. It is safe for concurrent use.
type Block struct {
	o             Options
	log           *slog.Logger
	metrics       *telemetry.ComponentMetrics
	stores        *component.Set[*store]
	subscriptions subscriptions
	callers       callers
	statuses      driverreport.Receivers
}

var (
	_ block.ComponentOwner = (*Block)(nil)
	_ block.HTTP           = (*Block)(nil)
	_ block.GRPC           = (*Block)(nil)
	_ block.Streamer       = (*Block)(nil)
	_ block.Describer      = (*Block)(nil)
	_ block.Closer         = (*Block)(nil)
)

type store struct {
	Driver
	spec   component.Spec
	target *outbound.Target
}

// New returns a Block without stores. Components opens them.
func New(o Options) *Block {
	b := &Block{o: o, log: telemetry.Scope(o.Log, "dapr.runtime.configuration"), metrics: newMetrics(o.Metrics, o.Namespace)}
	b.subscriptions.init()
	b.callers.init()
	b.statuses.Kind = "configuration store"
	b.stores = component.NewSet(component.Kind[*store]{
		Category: "configuration", Check: Drivers.Check, Open: b.openStore, Log: b.log,
	})
	return b
}

// Components returns the owner of the components of type "configuration.*".
func (b *Block) Components() component.Owner { return b.stores }

// Describe adds the stores with a subscription that gets no changes to the sidecar's metadata.
func (b *Block) Describe(res *runtimev1.GetMetadataResponse) { b.statuses.Describe(res) }

func (b *Block) openStore(ctx context.Context, spec component.Spec) (*store, error) {
	driver, err := component.Open(&Drivers, spec, b.log, "configuration store", func(d Driver, base contribmetadata.Base) error {
		return d.Init(ctx, contrib.Metadata{Base: base})
	})
	if err != nil {
		return nil, err
	}
	return &store{driver, spec, outbound.ToComponent(b.o.Rules, spec, Drivers.ObeysContext(spec), b.metrics.Of(spec.Name)).WithDriver(driver)}, nil
}

// open returns the store with the name. The caller must release it.
func (b *Block) open(name string) (*component.Instance[*store], error) {
	s, err := b.stores.Get(name)
	if err != nil {
		return nil, component.Explain(err, errNotReady, errNotConfigured, errNotFound)
	}
	return s, nil
}

// Get reads the items with the keys, or all items if there are no keys. A key without an item is
// not in the result. metadata is passed to the driver. The error is an *apierror.Error.
func (b *Block) Get(ctx context.Context, storeName string, keys []string, metadata map[string]string) (Items, error) {
	open, err := b.open(storeName)
	if err != nil {
		return nil, err
	}
	defer open.Release()
	if err := open.Component.checkKeys(keys); err != nil {
		return nil, err
	}
	items, err := open.Component.get(ctx, keys, metadata)
	if err != nil {
		return nil, errGet(storeName, keys, err)
	}
	return items, nil
}

// checkKeys returns an error if a key breaks the rule of the driver.
func (s *store) checkKeys(keys []string) error {
	if rule, ok := s.Driver.(driver.KeyChecker); ok {
		for _, key := range keys {
			if err := rule.CheckKey(key); err != nil {
				return errKeyRule(s.spec.Name, key, err)
			}
		}
	}
	return nil
}

func (s *store) get(ctx context.Context, keys []string, metadata map[string]string) (Items, error) {
	resp, err := outbound.Call(ctx, s.target, opGet, func(ctx context.Context) (*contrib.GetResponse, error) {
		return s.Driver.Get(ctx, &contrib.GetRequest{Keys: slices.Clone(keys), Metadata: maps.Clone(metadata)})
	})
	if err != nil || resp == nil {
		return nil, err
	}
	return resp.Items, nil
}
