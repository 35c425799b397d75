// Package secret is the building block that reads secrets from secret stores, for the
// app and for components that refer to secrets.
package secret

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"sync/atomic"

	contribmetadata "github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/secretstores"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/nearmiss"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Drivers lists the compiled-in drivers of secret stores.
var Drivers component.Registry[secretstores.SecretStore]

// Options configures a Block. Only Namespace is optional.
type Options struct {
	// Namespace is the app's namespace. It is empty outside Kubernetes.
	Namespace string
	// Rules are the declared policies for calls of stores.
	Rules   *resiliency.Rules
	Log     *slog.Logger
	Metrics *telemetry.Metrics
}

// Block reads secrets. The errors of Get and BulkGet are *apierror.Error. It is safe
// for concurrent use.
type Block struct {
	rules    *resiliency.Rules
	log      *slog.Logger
	symptoms *diagnostics.Recorder
	spelling *nearmiss.Checker
	metrics  *telemetry.ComponentMetrics
	scopes   atomic.Pointer[scopes]
	stores   *component.Set[*store]
}

var (
	_ block.ComponentOwner = (*Block)(nil)
	_ block.HTTP           = (*Block)(nil)
	_ block.GRPC           = (*Block)(nil)
	_ block.Applier        = (*Block)(nil)
)

type store struct {
	secretstores.SecretStore
	target *outbound.Target
	names  Naming
}

// New returns a Block without stores. Components opens them. The app may read every
// secret until Apply is called.
func New(o Options) *Block {
	b := &Block{
		rules:   o.Rules,
		log:     telemetry.Scope(o.Log, "dapr.runtime.processor.secret"),
		metrics: newMetrics(o.Metrics, o.Namespace),
	}
	if o.Rules != nil {
		b.symptoms = o.Rules.Symptoms
	}
	b.spelling = nearmiss.New(b.log, nearmiss.Names{Of: "the metadata of a request for a secret", Exact: []string{"version_id"}})
	b.scopes.Store(new(scopes))
	b.stores = component.NewSet(component.Kind[*store]{
		Category: "secretstores", Check: Drivers.Check,
		Open: b.openStore, Capabilities: (*store).capabilities, Log: b.log,
	})
	return b
}

// Components returns the owner of the components of type "secretstores.*".
func (b *Block) Components() component.Owner { return b.stores }

// Apply limits what the app may read to the Configuration's spec.secrets.scopes.
func (b *Block) Apply(_ context.Context, s *resource.Settings) error {
	limits := newScopes(s.Configuration.Spec.Secrets.Scopes)
	b.scopes.Store(&limits)
	return nil
}

func (b *Block) openStore(ctx context.Context, spec component.Spec) (*store, error) {
	driver, err := Drivers.New(spec, component.DriverLog(b.log, spec))
	if err != nil {
		return nil, err
	}
	err = driver.Init(ctx, secretstores.Metadata{Base: contribmetadata.Base{
		Name:       spec.Name,
		Properties: maps.Clone(spec.Metadata),
	}})
	if missing := (*fs.PathError)(nil); errors.As(err, &missing) && errors.Is(err, fs.ErrNotExist) {
		if path, absErr := filepath.Abs(missing.Path); absErr == nil {
			err = fmt.Errorf("%w: create the file %s, or change its path in the component", err, path)
		}
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open secret store %s: %w", spec.LogName(), err), driver.Close())
	}
	names, ok := driver.(Naming)
	if !ok {
		names = plainNames{}
	}
	return &store{driver, outbound.ToComponent(b.rules, spec, Drivers.ObeysContext(spec), b.metrics.Of(spec.Name)).WithDriver(driver), names}, nil
}

func (s *store) capabilities() []string {
	names := []string{}
	for _, f := range s.Features() {
		names = append(names, string(f))
	}
	return names
}

func (s *store) get(ctx context.Context, target *outbound.Target, name string, metadata map[string]string) (map[string]string, error) {
	res, err := outbound.Call(ctx, target, opGet, func(ctx context.Context) (secretstores.GetSecretResponse, error) {
		res, err := s.GetSecret(ctx, secretstores.GetSecretRequest{Name: name, Metadata: metadata})
		if errclass.SaysMissing(err) {
			err = errclass.MarkMissing(err)
		}
		return res, err
	})
	return res.Data, err
}

// Get reads a secret for the app and returns its values by key. metadata is passed to
// the driver.
func (b *Block) Get(ctx context.Context, storeName, key string, metadata map[string]string) (map[string]string, error) {
	b.spelling.Check(metadata)
	open, err := b.open(storeName)
	if err != nil {
		return nil, err
	}
	defer open.Release()
	if !b.scopes.Load().allow(storeName, key, open.Component.names) {
		return nil, errPermission(storeName, key)
	}
	if err := open.Component.names.CheckName(key, metadata); err != nil {
		return nil, errName(storeName, key, err)
	}
	values, err := open.Component.get(ctx, open.Component.target, key, metadata)
	if errors.Is(err, errclass.Missing) { // The secret may be optional, or its name misspelled.
		b.symptoms.Notify(symptom.Notice{
			Kind: symptom.NoticeHint, Title: "the secret store " + storeName + " has no such secret", Cause: fmt.Sprintf("%.200q", key),
			Remedy: "correct the name, or add the secret where that component reads its secrets, such as its secretsFile",
		})
	}
	if err != nil {
		return nil, errGet(storeName, key, err)
	}
	b.symptoms.Served(values)
	return values, nil
}

// BulkGet reads all secrets of a store that the app may read. It returns their values
// by the secret's name and by key.
func (b *Block) BulkGet(ctx context.Context, storeName string, metadata map[string]string) (map[string]map[string]string, error) {
	open, err := b.open(storeName)
	if err != nil {
		return nil, err
	}
	defer open.Release()
	s, limits := open.Component, b.scopes.Load()
	res, err := outbound.Call(ctx, s.target, opBulkGet, func(ctx context.Context) (secretstores.BulkGetSecretResponse, error) {
		return s.BulkGetSecret(ctx, secretstores.BulkGetSecretRequest{Metadata: metadata})
	})
	if err != nil {
		return nil, errBulkGet(storeName, err)
	}
	readable := maps.Clone(res.Data) // the original can belong to the driver
	maps.DeleteFunc(readable, func(key string, _ map[string]string) bool { return !limits.allow(storeName, key, s.names) })
	for _, values := range readable {
		b.symptoms.Served(values)
	}
	return readable, nil
}

// Resolve reads a secret that a component refers to. The app's scopes do not apply.
// The error wraps resource.ErrNoSecretStore if the store is not open. See
// resource.Env.
func (b *Block) Resolve(ctx context.Context, storeName, name string) (map[string]string, error) {
	open, err := b.stores.Get(storeName)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", resource.ErrNoSecretStore, err)
	}
	defer open.Release()
	return open.Component.get(ctx, open.Component.target.Unwatched(), name, nil)
}

// open returns the store with the name. The caller must release it.
func (b *Block) open(name string) (*component.Instance[*store], error) {
	s, err := b.stores.Get(name)
	if err != nil {
		return nil, component.Explain(err, errNotReady, errNotConfigured, errNotFound)
	}
	return s, nil
}
