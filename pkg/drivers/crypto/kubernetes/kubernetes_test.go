package kubernetes

import (
	"context"
	"errors"
	"testing"

	"github.com/dapr/components-contrib/crypto"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/secretstores"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// secrets has the Secret "keys" in the namespace "shop", and in the default one.
type secrets struct{ secretstores.SecretStore }

func (secrets) GetSecret(_ context.Context, req secretstores.GetSecretRequest) (secretstores.GetSecretResponse, error) {
	if req.Name != "keys" || req.Metadata["namespace"] != "" && req.Metadata["namespace"] != "shop" {
		return secretstores.GetSecretResponse{}, errors.New("not found")
	}
	return secretstores.GetSecretResponse{Data: map[string]string{"aes": "0123456789abcdef0123456789abcde\xff", "bad": `{"kty":"hunter2"}`}}, nil
}

func TestKeys(t *testing.T) {
	p := newProvider(secrets{})
	for name, want := range map[string]string{
		"keys/aes":       "",
		"shop/keys/aes":  "",
		"other/keys/aes": "not found",
		"keys/none":      crypto.ErrKeyNotFound.Error(),
		"aes":            "must be secret/key or namespace/secret/key",
		"a/b/c/d":        "must be secret/key or namespace/secret/key",
		"keys/bad":       "the secret contains no key",
	} {
		sealed, tag, err := p.Encrypt(t.Context(), []byte("hello"), "A256GCM", name, make([]byte, 12), nil)
		if want != "" {
			require.ErrorContains(t, err, want, name)
			assert.NotContains(t, err.Error(), "hunter2")
			continue
		}
		require.NoError(t, err, name)
		text, err := p.Decrypt(t.Context(), sealed, "A256GCM", name, make([]byte, 12), tag, nil)
		require.NoError(t, err, name)
		assert.Equal(t, "hello", string(text))
	}
}

// initialized records the settings of the secret store.
type initialized struct {
	secretstores.SecretStore
	settings map[string]string
}

func (s *initialized) Init(_ context.Context, m secretstores.Metadata) error {
	s.settings = m.Properties
	return nil
}

// Settings of crypto.dapr.kubernetes.secrets: defaultNamespace.
func TestTheSecretStoreGetsTheNamespace(t *testing.T) {
	store := new(initialized)
	require.NoError(t, newProvider(store).Init(t.Context(), crypto.Metadata{Base: metadata.Base{Properties: map[string]string{"defaultNamespace": "vault"}}}))
	assert.Equal(t, "vault", store.settings["defaultNamespace"])
}
