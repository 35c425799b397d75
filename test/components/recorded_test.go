package components

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/Azure/azure-sdk-for-go/sdk/security/keyvault/azkeys"
	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/common/utils"
	contribcrypto "github.com/dapr/components-contrib/crypto"
	"github.com/dapr/components-contrib/crypto/azure/keyvault"
	"github.com/dapr/components-contrib/secretstores"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/lestrrat-go/jwx/v2/jwa"
	"github.com/lestrrat-go/jwx/v2/jwk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/blocks/crypto"
	"github.com/hyperdapr/dapr/pkg/blocks/secret"
	"github.com/hyperdapr/dapr/pkg/drivers/secret/library"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// The drivers of this file can only call the hosts of their vendors. Recorders take their place, and read the
// requests in the way of the drivers' source.
func init() {
	binding.Drivers.Register("bindings.recorded", func(*slog.Logger) binding.Driver { return new(bindingRecorder) })
	crypto.Drivers.Register("crypto.recorded", func(*slog.Logger) contribcrypto.SubtleCrypto { return new(keyVaultRecorder) })
	secret.Drivers.Register("secretstores.recorded.azure", func(l *slog.Logger) secretstores.SecretStore {
		return &secretRecorder{Naming: library.NewAzureKeyVault(telemetry.ForDriver(l)).(secret.Naming)}
	})
	secret.Drivers.Register("secretstores.recorded.gcp", func(l *slog.Logger) secretstores.SecretStore {
		return &secretRecorder{Naming: library.NewGCPSecretManager(telemetry.ForDriver(l)).(secret.Naming), prefix: "projects/1/secrets/"}
	})
}

// bindingRecorder responds to a call with all that it has got.
type bindingRecorder struct {
	Settings, Metadata settings
	Data               []byte
}

func (r *bindingRecorder) Init(_ context.Context, m bindings.Metadata) error {
	r.Settings = m.Properties
	return nil
}

func (*bindingRecorder) Operations() []bindings.OperationKind {
	return []bindings.OperationKind{bindings.CreateOperation}
}

func (r *bindingRecorder) Invoke(_ context.Context, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
	data, err := json.Marshal(bindingRecorder{r.Settings, req.Metadata, req.Data})
	return &bindings.InvokeResponse{Data: data}, err
}

func (*bindingRecorder) Close() error { return nil }

// record returns the data that the driver of the type would get. The drivers look metadata up in its exact case.
func record(t *testing.T, typ string, s settings, data string, metadata settings) []byte {
	t.Helper()
	for setting := range s {
		assert.Contains(t, binding.Drivers.MetadataNames(spec(typ, nil)), setting)
	}
	var got bindingRecorder
	require.NoError(t, json.Unmarshal([]byte(openBinding(t, "bindings.recorded", s).call(t, "create", data, metadata)), &got))
	assert.Equal(t, s, got.Settings)
	assert.Equal(t, with(metadata, settings{"traceparent": traceParent}), got.Metadata)
	return got.Data
}

func TestTwilioSMS(t *testing.T) {
	t.Parallel()
	data := record(t, "bindings.twilio.sms", settings{"accountSid": "a", "authToken": "t", "fromNumber": "+1555"}, textJSON, settings{"toNumber": "+1556"})
	assert.Equal(t, text, utils.Unquote(data))
}

func TestSendGrid(t *testing.T) {
	t.Parallel()
	data := record(t, "bindings.twilio.sendgrid", settings{"apiKey": "k", "emailFrom": "shop@example.com"}, textJSON,
		settings{"emailTo": "a@example.com", "subject": "Order", "dynamicTemplateData": `{"id": 1}`})
	body, err := strconv.Unquote(string(data))
	require.NoError(t, err)
	assert.Equal(t, text, body)
}

// secretRecorder has the driver's rules for names. The value of each secret is the version that was asked for.
type secretRecorder struct {
	secret.Naming
	prefix string // of the names in a list
}

func (*secretRecorder) Init(context.Context, secretstores.Metadata) error { return nil }

func (*secretRecorder) GetSecret(_ context.Context, req secretstores.GetSecretRequest) (secretstores.GetSecretResponse, error) {
	version, given := req.Metadata["version_id"]
	if !given {
		version = "latest"
	}
	return secretstores.GetSecretResponse{Data: settings{req.Name: version}}, nil
}

func (r *secretRecorder) BulkGetSecret(context.Context, secretstores.BulkGetSecretRequest) (secretstores.BulkGetSecretResponse, error) {
	return secretstores.BulkGetSecretResponse{Data: map[string]settings{r.prefix + "db": {}, r.prefix + "denied": {}}}, nil
}

func (*secretRecorder) Features() []secretstores.Feature { return nil }

func (*secretRecorder) Close() error { return nil }

func TestAzureKeyVaultSecrets(t *testing.T) {
	t.Parallel()
	s := openSecrets(t, "secretstores.recorded.azure", nil)
	s.gives(t, "My-DB", `{"My-DB": "latest"}`)
	s.gives(t, "db?metadata.version_id=4387e9f3", `{"db": "4387e9f3"}`)
	s.gives(t, "bulk", `{"db": {}}`)
	s.resolves(t, "denied", settings{"denied": "latest"})
	s.refuses(t, http.StatusForbidden, "denied", "DENIED")
	s.refuses(t, http.StatusBadRequest, "denied/", "a_b")
	_, err := s.Get(t.Context(), name, ".", settings{"version_id": "denied"})
	require.ErrorContains(t, err, "may contain only")
}

func TestGCPSecretManager(t *testing.T) {
	t.Parallel()
	s := openSecrets(t, "secretstores.recorded.gcp", nil)
	s.gives(t, "db", `{"db": "latest"}`)
	s.gives(t, "db?metadata.version_id=2", `{"db": "2"}`)
	s.gives(t, "bulk", `{"projects/1/secrets/db": {}}`)
	s.resolves(t, "denied", settings{"denied": "latest"})
	s.refuses(t, http.StatusForbidden, "denied")
}

// keyVaultRecorder refuses what crypto.azure.keyvault refuses, and returns keys of the same types. It does not encrypt.
type keyVaultRecorder struct{ contribcrypto.SubtleCrypto }

const vaultKey = "key/4387e9f3"

func (*keyVaultRecorder) Init(context.Context, contribcrypto.Metadata) error { return nil }

func (*keyVaultRecorder) Close() error { return nil }

func checkWrapping(algorithm, key string, unused ...[]byte) error {
	if !slices.Contains(azkeys.PossibleEncryptionAlgorithmValues(), azkeys.EncryptionAlgorithm(algorithm)) || key != vaultKey || len(slices.Concat(unused...)) > 0 {
		return fmt.Errorf("algorithm %q, key %q, parameters %x", algorithm, key, unused)
	}
	return nil
}

func (*keyVaultRecorder) WrapKey(_ context.Context, plain jwk.Key, algorithm, key string, nonce, associated []byte) (wrapped, tag []byte, err error) {
	if plain.KeyType() != jwa.OctetSeq {
		return nil, nil, fmt.Errorf("the key has the type %s", plain.KeyType())
	}
	return plain.(jwk.SymmetricKey).Octets(), nil, checkWrapping(algorithm, key, nonce, associated)
}

func (*keyVaultRecorder) UnwrapKey(_ context.Context, wrapped []byte, algorithm, key string, nonce, tag, associated []byte) (jwk.Key, error) {
	if err := checkWrapping(algorithm, key, nonce, tag, associated); err != nil {
		return nil, err
	}
	return jwk.FromRaw(wrapped)
}

func (*keyVaultRecorder) GetKey(context.Context, string) (jwk.Key, error) {
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	id, kind, enabled := azkeys.ID("https://vault.example/keys/"+vaultKey), azkeys.KeyTypeRSA, true
	return keyvault.KeyBundleToKey(&azkeys.KeyBundle{
		Key: &azkeys.JSONWebKey{KID: &id, Kty: &kind, N: private.N.Bytes(), E: []byte{1, 0, 1}}, Attributes: &azkeys.KeyAttributes{Enabled: &enabled},
	})
}

func TestAzureKeyVaultCrypto(t *testing.T) {
	t.Parallel()
	b := crypto.New(crypto.Options{Rules: patient(t), Log: newLog(t), Metrics: telemetry.NewMetrics("app")})
	open(t, b.Components(), "crypto.recorded", nil)
	for _, algorithm := range []string{"RSA", "rsa-oaep-256", "AES", "A256KW"} {
		var document, plain bytes.Buffer
		require.NoError(t, b.Encrypt(t.Context(), crypto.EncryptOptions{Component: name, KeyName: vaultKey, KeyWrapAlgorithm: algorithm}, strings.NewReader(text), &document))
		require.NoError(t, b.Decrypt(t.Context(), crypto.DecryptOptions{Component: name}, &document, &plain))
		assert.Equal(t, text, plain.String(), algorithm)
	}

	key, err := b.Subtle().SubtleGetKeyAlpha1(t.Context(), &runtimev1.SubtleGetKeyRequest{ComponentName: name, Name: "key"})
	require.NoError(t, err)
	assert.Equal(t, vaultKey, key.GetName())
	block, _ := pem.Decode([]byte(key.GetPublicKey()))
	require.NotNil(t, block)
	_, err = x509.ParsePKIXPublicKey(block.Bytes)
	require.NoError(t, err)
	key, err = b.Subtle().SubtleGetKeyAlpha1(t.Context(), &runtimev1.SubtleGetKeyRequest{ComponentName: name, Name: "key", Format: runtimev1.SubtleGetKeyRequest_JSON})
	require.NoError(t, err)
	assert.Contains(t, key.GetPublicKey(), `"e":"AQAB"`)
}
