// Package kubernetes reads the keys of the cryptography API from Kubernetes Secrets. It does
// not use the driver of components-contrib, because that one links the whole Kubernetes client.
package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/dapr/components-contrib/crypto"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/secretstores"
	kitcrypto "github.com/dapr/kit/crypto"
	"github.com/lestrrat-go/jwx/v2/jwk"

	"github.com/hyperdapr/dapr/pkg/drivers/secret/kubernetes"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
)

// Provider uses keys that are in Secrets. The name of a key is "secret/key" or
// "namespace/secret/key". Without a namespace, it is the component's defaultNamespace, or that
// of the pod.
type Provider struct {
	crypto.LocalCryptoBaseComponent
	secrets secretstores.SecretStore
}

// New returns a provider. Call Init before other methods.
func New(l *slog.Logger) crypto.SubtleCrypto { return newProvider(kubernetes.New(l)) }

func newProvider(secrets secretstores.SecretStore) *Provider {
	p := &Provider{secrets: secrets}
	p.RetrieveKeyFn = p.key
	return p
}

// Init implements crypto.SubtleCrypto.
func (p *Provider) Init(ctx context.Context, m crypto.Metadata) error {
	return p.secrets.Init(ctx, secretstores.Metadata{Base: m.Base})
}

// ComputesLocally tells the block that only the errors that the driver marks as its own are not the caller's.
func (*Provider) ComputesLocally() {}

func (p *Provider) key(ctx context.Context, name string) (jwk.Key, error) {
	parts := strings.Split(name, "/")
	req := secretstores.GetSecretRequest{}
	switch len(parts) {
	case 2:
		req.Name = parts[0]
	case 3:
		req.Name, req.Metadata = parts[1], map[string]string{"namespace": parts[0]}
	default:
		return nil, fmt.Errorf("the name of the key is %q: it must be secret/key or namespace/secret/key", name)
	}
	secret, err := p.secrets.GetSecret(ctx, req)
	if err != nil {
		if !errclass.Of(err).BlamesCaller() {
			err = errclass.Fault.Mark(err)
		}
		return nil, err
	}
	text := secret.Data[parts[len(parts)-1]]
	if text == "" {
		return nil, crypto.ErrKeyNotFound
	}
	key, err := kitcrypto.ParseKey([]byte(text), "")
	if err != nil { // the reason could quote the key
		return nil, errors.New("the secret contains no key: it must be in the form PEM or JWK, or the bytes of a symmetric key")
	}
	return key, nil
}

// GetComponentMetadata implements crypto.SubtleCrypto.
func (*Provider) GetComponentMetadata() metadata.MetadataMap {
	return metadata.MetadataMap{"defaultNamespace": metadata.MetadataField{Type: "string"}}
}

// Close implements crypto.SubtleCrypto.
func (p *Provider) Close() error { return p.secrets.Close() }
