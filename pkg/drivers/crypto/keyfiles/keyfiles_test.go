package keyfiles_test

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"testing"

	contrib "github.com/dapr/components-contrib/crypto"
	"github.com/dapr/components-contrib/metadata"
	kitcrypto "github.com/dapr/kit/crypto"
	"github.com/lestrrat-go/jwx/v2/jwk"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"

	"github.com/hyperdapr/dapr/pkg/drivers/crypto/keyfiles"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// secret is valid text, which decoding would change.
const secret = "\ufeff0123456789\r\nabcdefghijklmnopq"

var webKey = `{"kty": "oct", "kid": "k", "k": "` + base64.RawURLEncoding.EncodeToString([]byte(secret)) + `"}`

func forms(t *testing.T, text string) []string {
	t.Helper()
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text + "\r\n")
	require.NoError(t, err)
	return []string{text, text + "\r\n", "\ufeff" + text, wide}
}

func open(t *testing.T, driver contrib.SubtleCrypto, setting, value string) contrib.SubtleCrypto {
	t.Helper()
	require.NoError(t, driver.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: map[string]string{setting: value}}}))
	t.Cleanup(func() { require.NoError(t, driver.Close()) })
	return driver
}

// requireSecret checks that the driver's key of this name is secret.
func requireSecret(t *testing.T, driver contrib.SubtleCrypto, name string) {
	t.Helper()
	key, err := jwk.FromRaw([]byte(secret))
	require.NoError(t, err)
	plain, nonce := []byte("text"), make([]byte, 12)
	want, _, err := kitcrypto.EncryptSymmetric(plain, "A256GCM", key, nonce, nil)
	require.NoError(t, err)
	got, _, err := driver.Encrypt(t.Context(), plain, "A256GCM", name, nonce, nil)
	require.NoError(t, err)
	require.Equal(t, want, got)
}

// Settings of crypto.dapr.localstorage: path.
func TestDirectory(t *testing.T) {
	dir := t.TempDir()
	driver := open(t, keyfiles.NewFolder(telemetry.ForDriver(telemetry.Discard())), "path", dir)
	for name, contents := range map[string][]string{
		"raw": {secret}, "base64": forms(t, base64.StdEncoding.EncodeToString([]byte(secret))), "key.JSON": forms(t, webKey), "jwk": forms(t, webKey),
	} {
		for _, content := range contents {
			require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
			requireSecret(t, driver, name)
		}
	}
	_, err := driver.GetKey(t.Context(), "../"+filepath.Base(dir)+"/raw")
	require.ErrorContains(t, err, "cannot contain '..'")
}

// Settings of crypto.dapr.jwks: jwks.
func TestSet(t *testing.T) {
	log, text := telemetry.ForDriver(telemetry.Discard()), `{"keys": [`+webKey+`]}`
	requireSecret(t, open(t, keyfiles.NewSet(log), "jwks", text), "k")

	file := filepath.Join(t.TempDir(), "keys.json")
	var driver contrib.SubtleCrypto
	for _, content := range forms(t, text) {
		require.NoError(t, os.WriteFile(file, []byte(content), 0o600))
		driver = open(t, keyfiles.NewSet(log), "jwks", file)
		requireSecret(t, driver, "k")
	}
	require.NoError(t, os.WriteFile(file, []byte(`{"keys": [`), 0o600))
	requireSecret(t, driver, "k")
	require.NoError(t, os.WriteFile(file, []byte(`{"keys": [{"kty": "oct", "kid": "other", "k": "AA"}]}`), 0o600))
	_, err := driver.GetKey(t.Context(), "k")
	require.ErrorIs(t, err, contrib.ErrKeyNotFound)
}
