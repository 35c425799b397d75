// Package binarystore is the building block that stores files of any size. It streams them, and so needs the same memory
// for each. Apps that have the same store share its files.
package binarystore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/dapr/components-contrib/metadata"

	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// group is the category of the components, and the name of the operations in the Configuration's spec.api.
const group = "binarystore"

// patience is how long a transfer may stand still, because of the client or of the store.
const patience = 5 * time.Minute

// The operations in the metrics: each is an index of the names in New.
const (
	opSet = iota
	opGet
	opDelete
	opList
	opStat
)

// Options configures a Block. Only Namespace and Hooks are optional.
type Options struct {
	// Namespace is the app's namespace. It is empty outside Kubernetes.
	Namespace string
	// Rules are the declared policies for calls of stores.
	Rules   *resiliency.Rules
	Log     *slog.Logger
	Metrics *telemetry.Metrics
	// Hooks is nil outside "dapr test".
	Hooks testhooks.Hooks
}

// Block writes, reads, lists and deletes files. All errors of its operations are *apierror.Error. It is safe for concurrent use.
type Block struct {
	hooks   testhooks.Hooks
	rules   *resiliency.Rules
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
	Driver
	prefix  string // of every file's name; ends with a slash unless it is empty
	maxSize int64
	// disposable says that "dapr test" has made the store, so that a reset empties it.
	disposable bool
	// target limits the time of an attempt. uploads is the same without that limit, because a large file can take any time.
	target, uploads *outbound.Target
}

// New returns a Block without stores. Components opens them.
func New(o Options) *Block {
	b := &Block{
		hooks: o.Hooks, rules: o.Rules, log: telemetry.Scope(o.Log, "dapr.runtime.binarystore"),
		metrics: telemetry.NewComponentMetrics(o.Metrics, group, o.Namespace, "set", "get", "delete", "list", "stat"),
	}
	b.stores = component.NewSet(component.Kind[*store]{Category: group, Check: Drivers.Check, Open: b.openStore, Log: b.log})
	return b
}

// Components returns the owner of the components of type "binarystore.*".
func (b *Block) Components() component.Owner { return b.stores }

func (b *Block) openStore(ctx context.Context, spec component.Spec) (*store, error) {
	s := new(store)
	if prefix, _ := spec.Property("prefix"); prefix != "" {
		prefix = strings.TrimSuffix(prefix, "/")
		if err := checkName(prefix, maxName); err != nil {
			return nil, fmt.Errorf("binary store %s: prefix: %w", spec.Name, err)
		}
		s.prefix = prefix + "/"
	}
	setting, _ := spec.Property("maxSize")
	maxSize, err := parseMaxSize(setting)
	if err != nil {
		return nil, fmt.Errorf("binary store %s: %w", spec.Name, err)
	}
	s.Driver, err = component.Open(&Drivers, spec, b.log, "binary store", func(d Driver, base metadata.Base) error { return d.Init(ctx, base) })
	if err != nil {
		return nil, err
	}
	s.maxSize = cmp.Or(maxSize, s.Driver.MaxSize())
	s.disposable = testhooks.Disposable(b.hooks, spec)
	s.target = outbound.ToComponent(b.rules, spec, true, b.metrics.Of(spec.Name)).WithDriver(s.Driver)
	s.target.Final = func(err error) bool { return errors.Is(err, ErrFull) } // a breaker must not stop the deletes that make room
	s.uploads = new(*s.target)
	s.uploads.Timeout = 0
	return s, nil
}

// Delete removes a file.
func (b *Block) Delete(ctx context.Context, storeName, name string) error {
	open, err := b.open(storeName, name)
	if err != nil {
		return err
	}
	defer open.Release()
	s := open.Component
	err = call(ctx, s.target, opDelete, func(ctx context.Context) error { return s.Delete(ctx, s.prefix+name) })
	return explain(err, errDelete, storeName, name)
}

// acquire returns a store, which the caller must release.
func (b *Block) acquire(storeName string) (*component.Instance[*store], error) {
	open, err := b.stores.Get(storeName)
	if err != nil {
		return nil, component.Explain(err, errNotReady, nil, errStoreNotFound)
	}
	return open, nil
}

// open is acquire for a request about one file, whose name it checks.
func (b *Block) open(storeName, name string) (*component.Instance[*store], error) {
	open, err := b.acquire(storeName)
	if err != nil {
		return nil, err
	}
	if err := checkName(name, maxName-len(open.Component.prefix)); err != nil {
		open.Release()
		return nil, errMalformed(err)
	}
	return open, nil
}

// call is outbound.Do, but a mistake of the caller counts as a correct response of the store. So it is not retried, does not
// open a circuit breaker, and does not make the store look unhealthy.
func call(ctx context.Context, target *outbound.Target, operation int, f func(context.Context) error) error {
	var mistake error
	err := outbound.Do(ctx, target, operation, func(ctx context.Context) error {
		err := f(ctx)
		if isMistake(err) {
			mistake = err
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	if errors.Is(mistake, ErrExists) || errors.Is(mistake, ErrNotFound) && operation == opDelete {
		diagnostics.MarkExpected(ctx)
	}
	return mistake
}
