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
	"encoding/pem"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// signer has the key of a maintainer.
type signer struct {
	key *rsa.PrivateKey
	// der and pem are the public key, as an installer contains it and as a file does.
	der, pem string
}

func newSigner(t *testing.T) signer {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	require.NoError(t, err)
	return signer{key, base64.StdEncoding.EncodeToString(public), string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}))}
}

// sign signs the latest release.
func (s signer) sign(t *testing.T, m *mirror) {
	t.Helper()
	sums := filepath.Join(m.directory, "latest", "download", "checksums.txt")
	hash := sha256.Sum256([]byte(readFile(t, sums)))
	signature, err := rsa.SignPKCS1v15(rand.Reader, s.key, crypto.SHA256, hash[:])
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(sums+".sig", signature, 0o644))
}

// withKey returns a copy of an installer that contains the key, as that of a signed release does.
func withKey(t *testing.T, installer, key string) string {
	t.Helper()
	text := readFile(t, installer)
	require.Regexp(t, `public_key=''|publicKey = ''`, text)
	file := filepath.Join(t.TempDir(), filepath.Base(installer))
	text = strings.NewReplacer("public_key=''", "public_key='"+key+"'", "publicKey = ''", "publicKey = '"+key+"'").Replace(text)
	require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
	return file
}

func readFile(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	return string(text)
}

func respond(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
}

// Both installers must decide alike.
func TestSignature(t *testing.T) {
	t.Parallel()
	maintainer, stranger := newSigner(t), newSigner(t)
	const key, skip = "DAPR_INSTALL_PUBLIC_KEY=", "DAPR_INSTALL_SKIP_SIGNATURE="
	for _, tt := range []struct {
		name     string
		signedBy *signer
		status   int    // of the request for the signature, if it is not that of the file
		contains string // the key in the installer
		variable string
		refusal  string // a pattern; empty if dapr is installed
	}{
		{name: "not signed"},
		{name: "signed", signedBy: &maintainer, contains: maintainer.der},
		{name: "signature removed", contains: maintainer.der, refusal: `(no file|could not download) \S+/checksums.txt.sig`},
		{name: "signed by another", signedBy: &stranger, contains: maintainer.der, refusal: `wrong signature of \S+/checksums.txt; nothing was installed`},
		{name: "installer without a key", signedBy: &maintainer, refusal: "the release is signed, but this script has no key"},
		{name: "unknown whether signed", status: http.StatusInternalServerError, refusal: `could not download \S+/checksums.txt.sig`},
		{name: "key of the user", signedBy: &maintainer, contains: stranger.der, variable: key + strings.ReplaceAll(maintainer.pem, "\n", "\r\n")},
		{name: "not a key", signedBy: &maintainer, variable: key + "release.pub", refusal: "DAPR_INSTALL_PUBLIC_KEY is not a public key"},
		{name: "skipped", signedBy: &stranger, contains: maintainer.der, variable: skip + "1"},
		{name: "not skipped", signedBy: &stranger, contains: maintainer.der, variable: skip + "0", refusal: "wrong signature"},
		{name: "unclear whether to skip", variable: skip + "no", refusal: "DAPR_INSTALL_SKIP_SIGNATURE must be 1 or 0"},
	} {
		for _, installer := range []string{script, powershell} {
			t.Run(tt.name+"/"+filepath.Base(installer), func(t *testing.T) {
				t.Parallel()
				m := newMirrorForAll(t)
				if tt.signedBy != nil {
					tt.signedBy.sign(t, m)
				}
				if tt.status != 0 {
					m.handle("checksums.txt.sig", respond(tt.status))
				}
				p := newUser(t, m, "curl", "sha256sum", "openssl")
				p.script = withKey(t, installer, tt.contains)
				if tt.variable != "" {
					p.env = append(p.env, tt.variable)
				}
				install, program := p.install, "dapr"
				if installer == powershell {
					install, program = p.installWithPowerShell, "dapr.exe"
				}
				out, err := install(t)
				if tt.refusal != "" {
					require.Error(t, err)
					assert.Regexp(t, "(?i)"+tt.refusal, out)
					assert.NoDirExists(t, p.dir)
					return
				}
				require.NoError(t, err)
				assert.Equal(t, []string{program}, list(t, p.dir))
				assert.Equal(t, tt.variable == skip+"1", strings.Contains(out, "The signature was not verified"))
			})
		}
	}
}

func TestSignatureWithoutOpenSSL(t *testing.T) {
	t.Parallel()
	m, maintainer := newMirror(t), newSigner(t)
	maintainer.sign(t, m)
	p := newBusyboxUser(t, m)
	p.script = withKey(t, script, maintainer.der)
	out := p.installFails(t)
	assert.Contains(t, out, "ERROR: cannot verify the signature of the release without openssl; nothing was installed\n")
	assert.Contains(t, out, "set DAPR_INSTALL_SKIP_SIGNATURE=1\n")

	p.env = append(p.env, "DAPR_INSTALL_SKIP_SIGNATURE=1")
	_, err := p.install(t)
	require.NoError(t, err)
	assert.Equal(t, output123, p.installed(t))
}

// Each downloader reports a missing file in its own words.
func TestSignatureIsMissingOnlyIfTheServerSaysSo(t *testing.T) {
	t.Parallel()
	for _, downloader := range downloaders {
		m := newMirror(t)
		p := newUserWith(t, m, downloader)
		m.handle("checksums.txt.sig", respond(http.StatusServiceUnavailable))
		assert.Contains(t, p.installFails(t), "ERROR: could not download "+m.url+"/latest/download/checksums.txt.sig", downloader)
		for _, status := range []int{http.StatusNotFound, http.StatusForbidden} {
			m.handle("checksums.txt.sig", respond(status))
			out, err := p.install(t)
			require.NoError(t, err, downloader)
			assert.NotContains(t, out, "checksums.txt.sig", downloader)
		}
	}

	m := newMirror(t)
	p := newUser(t, m, "curl", "sha256sum")
	p.env = []string{"DAPR_INSTALL_BASE_URL=file://" + m.directory}
	_, err := p.install(t)
	require.NoError(t, err)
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
