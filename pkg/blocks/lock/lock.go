// Package lock is the building block that lets one instance of an app at a time use a resource.
package lock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	contrib "github.com/dapr/components-contrib/lock"
	contribmetadata "github.com/dapr/components-contrib/metadata"

	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Drivers lists the compiled-in drivers of lock stores.
var Drivers = component.Registry[contrib.Store]{Settings: []string{"keyPrefix"}}

// Options configures a Block. Only Namespace is optional.
type Options struct {
	// AppID is the default prefix of the locks' names.
	AppID string
	// Namespace is the app's namespace. It is empty outside Kubernetes.
	Namespace string
	// Rules are the declared policies for calls of stores.
	Rules   *resiliency.Rules
	Log     *slog.Logger
	Metrics *telemetry.Metrics
}

// Block takes and releases locks. All errors of its operations are *apierror.Error. It is safe
// for concurrent use.
type Block struct {
	o       Options
	log     *slog.Logger
	metrics *telemetry.ComponentMetrics
	stores  *component.Set[*store]
}

var (
	_ block.ComponentOwner = (*Block)(nil)
	_ block.HTTP           = (*Block)(nil)
	_ block.GRPC           = (*Block)(nil)
)

type store struct {
	contrib.Store
	prefix string // of every lock's name
	target *outbound.Target
}

// New returns a Block without stores. Components opens them.
func New(o Options) *Block {
	b := &Block{o: o, log: telemetry.Scope(o.Log, "dapr.runtime.lock"), metrics: newMetrics(o.Metrics, o.Namespace)}
	b.stores = component.NewSet(component.Kind[*store]{
		Category: "lock", Check: Drivers.Check, Open: b.openStore, Log: b.log,
	})
	return b
}

// Components returns the owner of the components of type "lock.*".
func (b *Block) Components() component.Owner { return b.stores }

func (b *Block) openStore(ctx context.Context, spec component.Spec) (*store, error) {
	prefix, err := component.KeyPrefix(spec, b.o.AppID, nil)
	if err != nil {
		return nil, fmt.Errorf("lock store %s: %w", spec.Name, err)
	}
	driver, err := component.Open(&Drivers, spec, b.log, "lock store", func(d contrib.Store, base contribmetadata.Base) error {
		return d.InitLockStore(ctx, contrib.Metadata{Base: base})
	})
	if err != nil {
		return nil, err
	}
	const own = "lock" + component.KeySeparator // a state store can be in the same database
	return &store{driver, own + prefix, outbound.ToComponent(b.o.Rules, spec, Drivers.ObeysContext(spec), b.metrics.Of(spec.Name)).WithDriver(driver)}, nil
}

// TryLock takes the lock of a resource for the owner. It returns false if the lock is taken, also
// by the same owner. The lock expires after that many seconds.
func (b *Block) TryLock(ctx context.Context, storeName, resource, owner string, seconds int32) (bool, error) {
	open, name, err := b.open(storeName, resource, owner, seconds)
	if err != nil {
		return false, err
	}
	defer open.Release()
	resp, err := outbound.Call(ctx, open.Component.target, opTryLock, func(ctx context.Context) (*contrib.TryLockResponse, error) {
		return open.Component.TryLock(ctx, &contrib.TryLockRequest{ResourceID: name, LockOwner: owner, ExpiryInSeconds: seconds})
	})
	if err != nil {
		return false, errTryLock(err)
	}
	return resp.Success, nil
}

// Unlock releases a lock. The status says whether the owner had the lock.
func (b *Block) Unlock(ctx context.Context, storeName, resource, owner string) (contrib.Status, error) {
	open, name, err := b.open(storeName, resource, owner, 1)
	if err != nil {
		return contrib.InternalError, err
	}
	defer open.Release()
	resp, err := outbound.Call(ctx, open.Component.target, opUnlock, func(ctx context.Context) (*contrib.UnlockResponse, error) {
		return open.Component.Unlock(ctx, &contrib.UnlockRequest{ResourceID: name, LockOwner: owner})
	})
	if err != nil {
		return contrib.InternalError, errUnlock(err)
	}
	return resp.Status, nil
}

// open checks a request in the order of Dapr. It returns the store, which the caller must release,
// and the name of the lock in the store.
func (b *Block) open(storeName, resource, owner string, seconds int32) (*component.Instance[*store], string, error) {
	s, err := b.stores.Get(storeName)
	var missing *component.MissingError
	if errors.As(err, &missing) && len(missing.Declared) == 0 {
		return nil, "", component.Explain(err, errNotReady, errNotConfigured, errNotFound)
	}
	mistake := ""
	switch {
	case seconds <= 0:
		mistake = "ExpiryInSeconds is not positive"
	case resource == "":
		mistake = "ResourceId is empty"
	case owner == "":
		mistake = "LockOwner is empty"
	case strings.Contains(resource, component.KeySeparator):
		mistake = fmt.Sprintf("ResourceId %q contains %q", resource, component.KeySeparator)
	}
	switch {
	case mistake != "":
		if err == nil {
			s.Release()
		}
		return nil, "", errMalformed(storeName, mistake)
	case err != nil:
		return nil, "", component.Explain(err, errNotReady, errNotConfigured, errNotFound)
	}
	return s, s.Component.prefix + resource, nil
}
