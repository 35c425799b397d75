//go:build linux

package install

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// newSigner returns a user whose installer has a public key, and a function that signs the
// latest release with the private key.
func newSigner(t *testing.T, m *mirror, programs ...string) (u *user, sign func()) {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	require.NoError(t, err)
	text, err := os.ReadFile(script)
	require.NoError(t, err)
	signed := bytes.Replace(text, []byte("public_key=''"), []byte("public_key='"+base64.StdEncoding.EncodeToString(public)+"'"), 1)
	require.NotEqual(t, text, signed)
	u = newUser(t, m, programs...)
	u.script = filepath.Join(t.TempDir(), "install.sh")
	require.NoError(t, os.WriteFile(u.script, signed, 0o644))
	return u, func() {
		sums := filepath.Join(m.folder, "latest", "download", "checksums.txt")
		data, err := os.ReadFile(sums)
		require.NoError(t, err)
		hash := sha256.Sum256(data)
		signature, err := rsa.SignPKCS1v15(rand.Reader, key, crypto.SHA256, hash[:])
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(sums+".sig", signature, 0o644))
	}
}

func TestSignature(t *testing.T) {
	t.Parallel()
	m := newMirror(t)
	p, sign := newSigner(t, m, "curl", "sha256sum", "openssl")
	out := p.installFails(t)
	assert.Contains(t, out, "ERROR: there is no file "+m.url+"/latest/download/checksums.txt.sig\n")

	sign()
	_, err := p.install(t)
	require.NoError(t, err)
	assert.Equal(t, output123, p.installed(t))

	// Another release with valid checksums, but the old signature.
	publish(t, m.folder, "1.2.3", map[string][]byte{archiveName: archive(t, fakeDapr("6.6.6", nil))})
	out = p.installFails(t)
	assert.Contains(t, out, "ERROR: wrong signature of "+m.url+"/latest/download/checksums.txt; nothing was installed\n")
}

func TestSignatureWithoutOpenSSL(t *testing.T) {
	t.Parallel()
	p, _ := newSigner(t, newMirror(t), "curl", "sha256sum")
	out, err := p.install(t)
	require.NoError(t, err)
	assert.Contains(t, out, "The signature was not verified, because openssl is not installed\n")
	assert.Equal(t, output123, p.installed(t))
}

// install.ps1 takes the modulus from a fixed position of the key, because old versions of .NET
// cannot read the key.
func TestModulusInPowerShell(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(powershell)
	require.NoError(t, err)
	require.True(t, bytes.Contains(text, []byte("$der[33..($der.Length - 6)]")))
	for _, bits := range []int{2048, 3072, 4096} {
		key, err := rsa.GenerateKey(rand.Reader, bits)
		require.NoError(t, err)
		der, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
		require.NoError(t, err)
		require.Equal(t, key.N.Bytes(), der[33:len(der)-5])
		require.Equal(t, []byte{1, 0, 1}, der[len(der)-3:])
	}
}
