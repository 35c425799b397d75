// Package crypto is the building block that encrypts, decrypts and signs data with keys that
// the app never sees.
package crypto

import (
	"context"
	"log/slog"

	contrib "github.com/dapr/components-contrib/crypto"
	contribmetadata "github.com/dapr/components-contrib/metadata"
	"github.com/lestrrat-go/jwx/v2/jwk"

	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Drivers lists the compiled-in drivers of crypto providers.
var Drivers component.Registry[contrib.SubtleCrypto]

// Options configures a Block. Only Namespace is optional.
type Options struct {
	// Namespace is the app's namespace. It is empty outside Kubernetes.
	Namespace string
	// Rules are the declared policies for calls of providers.
	Rules   *resiliency.Rules
	Log     *slog.Logger
	Metrics *telemetry.Metrics
}

// Block encrypts, decrypts and signs with the keys of crypto providers. It is safe for
// concurrent use.
type Block struct {
	rules     *resiliency.Rules
	log       *slog.Logger
	metrics   *telemetry.ComponentMetrics
	providers *component.Set[*provider]
}

var (
	_ block.ComponentOwner = (*Block)(nil)
	_ block.HTTP           = (*Block)(nil)
	_ block.GRPC           = (*Block)(nil)
)

// provider has the keys.
type provider struct {
	contrib.SubtleCrypto
	target *outbound.Target
}

// New returns a Block without providers. Components opens them.
func New(o Options) *Block {
	b := &Block{
		rules:   o.Rules,
		log:     telemetry.Scope(o.Log, "dapr.runtime.processor.crypto"),
		metrics: newMetrics(o.Metrics, o.Namespace),
	}
	b.providers = component.NewSet(component.Kind[*provider]{
		Category: "crypto", Check: Drivers.Check, Open: b.openProvider, Log: b.log,
	})
	return b
}

// Components returns the owner of the components of type "crypto.*".
func (b *Block) Components() component.Owner { return b.providers }

func (b *Block) openProvider(ctx context.Context, spec component.Spec) (*provider, error) {
	driver, err := component.Open(&Drivers, spec, b.log, "crypto provider", func(d contrib.SubtleCrypto, base contribmetadata.Base) error {
		return d.Init(ctx, contrib.Metadata{Base: base})
	})
	if err != nil {
		return nil, err
	}
	return &provider{driver, outbound.ToComponent(b.rules, spec, Drivers.ObeysContext(spec), b.metrics.Of(spec.Name)).WithDriver(driver)}, nil
}

// open returns the provider with the name. The caller must release it.
func (b *Block) open(name string) (*component.Instance[*provider], error) {
	p, err := b.providers.Get(name)
	if err != nil {
		return nil, component.Explain(err, errNotReady, errNotConfigured, errNotFound)
	}
	return p, nil
}

// sealed is an encrypted text and its authentication tag, which not all algorithms have.
type sealed struct{ text, tag []byte }

func newSealed(text, tag []byte, err error) (sealed, error) { return sealed{text, tag}, err }

// wrap encrypts a key with another one, which has the name.
func (p *provider) wrap(ctx context.Context, plain []byte, algorithm, keyName string, nonce, associated []byte) (sealed, error) {
	key, err := jwk.FromRaw(plain)
	if err != nil {
		return sealed{}, err
	}
	return newSealed(p.WrapKey(ctx, key, algorithm, keyName, nonce, associated))
}

// unwrap reverses wrap.
func (p *provider) unwrap(ctx context.Context, wrapped []byte, algorithm, keyName string, nonce, tag, associated []byte) (plain []byte, err error) {
	key, err := p.UnwrapKey(ctx, wrapped, algorithm, keyName, nonce, tag, associated)
	if err != nil {
		return nil, err
	}
	return plain, key.Raw(&plain)
}
