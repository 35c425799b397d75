package crypto_test

import (
	"bytes"
	"context"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/iotest"

	contrib "github.com/dapr/components-contrib/crypto"
	"github.com/dapr/components-contrib/crypto/localstorage"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	scheme "github.com/dapr/kit/schemes/enc/v1"
	"github.com/lestrrat-go/jwx/v2/jwk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/crypto"
	"github.com/hyperdapr/dapr/pkg/drivers/crypto/keyfiles"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

func init() {
	crypto.Drivers.Register("crypto.dapr.localstorage", func(l *slog.Logger) contrib.SubtleCrypto {
		return keyfiles.NewFolder(telemetry.ForDriver(l))
	})
}

// fixture is a block with the component "vault", whose directory has the keys "aes", "other" and
// "rsa.pem".
type fixture struct {
	*crypto.Block
	keys    string
	log     *lockedbuffer.Buffer
	metrics *telemetry.Metrics
}

var rsaKey = sync.OnceValue(func() []byte {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		panic(err)
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		panic(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
})

func newFixture(t *testing.T) fixture {
	t.Helper()
	f := fixture{keys: t.TempDir(), log: new(lockedbuffer.Buffer), metrics: telemetry.NewMetrics("app1")}
	f.Block = crypto.New(crypto.Options{Log: slog.New(slog.NewTextHandler(f.log, nil)), Metrics: f.metrics})
	f.write(t, "aes", bytes.Repeat([]byte{200}, 32))
	f.write(t, "other", bytes.Repeat([]byte{201}, 32))
	f.write(t, "rsa.pem", rsaKey())
	require.NoError(t, f.Components().Open(t.Context(), component.Spec{
		Name: "vault", Type: "crypto.dapr.localstorage", Version: "v1", Metadata: map[string]string{"path": f.keys},
	}))
	return f
}

func (f fixture) write(t *testing.T, name string, key []byte) {
	t.Helper()
	require.NoError(t, os.WriteFile(filepath.Join(f.keys, name), key, 0o600))
}

var withAES = crypto.EncryptOptions{Component: "vault", KeyName: "aes", KeyWrapAlgorithm: "A256KW"}

func (f fixture) encrypt(t *testing.T, o crypto.EncryptOptions, data []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	require.NoError(t, f.Encrypt(t.Context(), o, bytes.NewReader(data), &out))
	return out.Bytes()
}

func (f fixture) decrypt(t *testing.T, document []byte) ([]byte, error) {
	t.Helper()
	var out bytes.Buffer
	err := f.Decrypt(t.Context(), crypto.DecryptOptions{Component: "vault"}, bytes.NewReader(document), &out)
	return out.Bytes(), err
}

func random(n int) []byte {
	data := make([]byte, n)
	_, _ = rand.Read(data)
	return data
}

// The library's implementation of the scheme reads our documents, and we read its documents.
func TestSameFormatAsLibrary(t *testing.T) {
	f := newFixture(t)
	driver := localstorage.NewLocalStorageCrypto(telemetry.ForDriver(telemetry.Discard()))
	md := contrib.Metadata{}
	md.Properties = map[string]string{"path": f.keys}
	require.NoError(t, driver.Init(t.Context(), md))
	wrap := func(key []byte, algorithm, name string, nonce []byte) ([]byte, []byte, error) {
		k, err := jwk.FromRaw(key)
		require.NoError(t, err)
		return driver.WrapKey(t.Context(), k, algorithm, name, nonce, nil)
	}
	unwrap := func(wrapped []byte, algorithm, name string, nonce, tag []byte) (key []byte, err error) {
		k, err := driver.UnwrapKey(t.Context(), wrapped, algorithm, name, nonce, tag, nil)
		require.NoError(t, err)
		return key, k.Raw(&key)
	}

	for _, size := range []int{0, 1, 65535, 65536, 65537, 131072, 200_000} {
		for _, o := range []crypto.EncryptOptions{
			withAES, {Component: "vault", KeyName: "rsa.pem", KeyWrapAlgorithm: "rsa", Cipher: "chacha20-poly1305"},
		} {
			data := random(size)
			theirs, err := scheme.Decrypt(bytes.NewReader(f.encrypt(t, o, data)), scheme.DecryptOptions{UnwrapKeyFn: unwrap})
			require.NoError(t, err, "%d bytes", size)
			read, err := io.ReadAll(theirs)
			require.NoError(t, err, "%d bytes", size)
			require.True(t, bytes.Equal(data, read), "%d bytes", size)

			c := scheme.Cipher(strings.ToUpper(o.Cipher))
			if c == "" {
				c = scheme.CipherAESGCM
			}
			theirs, err = scheme.Encrypt(bytes.NewReader(data), scheme.EncryptOptions{
				WrapKeyFn: wrap, KeyName: o.KeyName, Algorithm: scheme.KeyAlgorithm(strings.ToUpper(o.KeyWrapAlgorithm)), Cipher: &c,
			})
			require.NoError(t, err)
			document, err := io.ReadAll(theirs)
			require.NoError(t, err)
			ours, err := f.decrypt(t, document)
			require.NoError(t, err, "%d bytes", size)
			require.True(t, bytes.Equal(data, ours), "%d bytes", size)
		}
	}
}

// What is written before an error must be a correct beginning of the data.
func TestChangedDocuments(t *testing.T) {
	f := newFixture(t)
	data := random(3 * scheme.SegmentSize)
	document := f.encrypt(t, withAES, data)
	const segment = scheme.SegmentSize + scheme.SegmentOverhead
	header := len(document) - 3*segment
	flip := func(at int) []byte {
		changed := bytes.Clone(document)
		changed[at] ^= 1
		return changed
	}
	for name, tt := range map[string]struct {
		document []byte
		want     string
	}{
		"no document":                 {[]byte("hello"), "invalid header"},
		"nothing":                     {nil, "invalid header"},
		"a very long line":            {bytes.Repeat([]byte("x"), 1<<20), "invalid header"},
		"only the first line":         {document[:15], "invalid header"},
		"another scheme":              {flip(13), "invalid header"},
		"a changed manifest":          {bytes.Replace(document, []byte(`"cph":1`), []byte(`"cph":2`), 1), "validate the document's signature"},
		"an impossible manifest":      {bytes.Replace(document, []byte(`"cph":1`), []byte(`"cph":9`), 1), "invalid manifest"},
		"a changed signature":         {flip(header - 10), "signature"},
		"a changed first segment":     {flip(header), "not complete, or was changed"},
		"a changed last segment":      {flip(len(document) - 1), "not complete, or was changed"},
		"the last segment is missing": {document[:header+2*segment], "not complete, or was changed"},
		"half a segment is missing":   {document[:len(document)-segment/2], "not complete, or was changed"},
		"one byte of a segment":       {document[:header+2*segment+1], "not complete, or was changed"},
		"something was added":         {append(bytes.Clone(document), 0), "not complete, or was changed"},
		"segments in another order": {
			append(append(bytes.Clone(document[:header]), document[header+segment:header+2*segment]...), document[header:]...), "not complete, or was changed",
		},
	} {
		t.Run(name, func(t *testing.T) {
			written, err := f.decrypt(t, tt.document)
			require.ErrorContains(t, err, tt.want)
			var api *apierror.Error
			require.ErrorAs(t, err, &api)
			assert.Equal(t, "ERR_CRYPTO", api.Code)
			assert.Less(t, len(written), len(data))
			assert.True(t, bytes.HasPrefix(data, written))
		})
	}
}

// A connection that breaks must not look like the end of the data.
func TestInputFails(t *testing.T) {
	f := newFixture(t)
	document := f.encrypt(t, withAES, random(100_000))
	for _, broken := range []error{io.ErrUnexpectedEOF, fmt.Errorf("read: %w", io.EOF), errors.New("connection reset")} {
		for _, size := range []int{0, 10, scheme.SegmentSize, 100_000} {
			in := io.MultiReader(bytes.NewReader(document[:min(size, len(document))]), iotest.ErrReader(broken))
			require.ErrorIs(t, f.Encrypt(t.Context(), withAES, in, io.Discard), broken)
			in = io.MultiReader(bytes.NewReader(document[:min(size, len(document))]), iotest.ErrReader(broken))
			require.ErrorIs(t, f.Decrypt(t.Context(), crypto.DecryptOptions{Component: "vault"}, in, io.Discard), broken)
		}
	}
}

func TestKeyNames(t *testing.T) {
	f := newFixture(t)
	for name, tt := range map[string]struct {
		change func(*crypto.EncryptOptions)
		key    string // for decrypting
		want   string
	}{
		"the name is in the document": {func(*crypto.EncryptOptions) {}, "", ""},
		"another name":                {func(o *crypto.EncryptOptions) { o.DecryptionKeyName = "other" }, "", "signature"},
		"another name, the right key": {func(o *crypto.EncryptOptions) { o.DecryptionKeyName = "other" }, "aes", ""},
		"no name":                     {func(o *crypto.EncryptOptions) { o.OmitKeyName = true }, "", "no key name was provided"},
		"no name, the right key":      {func(o *crypto.EncryptOptions) { o.OmitKeyName = true }, "aes", ""},
		"the wrong key":               {func(*crypto.EncryptOptions) {}, "other", "signature"},
		"a key of another kind":       {func(*crypto.EncryptOptions) {}, "rsa.pem", "signature"},
		"a key that does not exist":   {func(*crypto.EncryptOptions) {}, "none", "signature"},
	} {
		t.Run(name, func(t *testing.T) {
			o := withAES
			tt.change(&o)
			var out bytes.Buffer
			err := f.Decrypt(t.Context(), crypto.DecryptOptions{Component: "vault", KeyName: tt.key}, bytes.NewReader(f.encrypt(t, o, []byte("hello"))), &out)
			if tt.want != "" {
				require.ErrorContains(t, err, tt.want)
				assert.Zero(t, out.Len())
				return
			}
			require.NoError(t, err)
			assert.Equal(t, "hello", out.String())
		})
	}
	assert.Contains(t, f.log.String(), "none: no such file", "the log says why a key cannot be used")
}

// Somebody who does not have the key signs a document with the key zero.
func TestForgedDocument(t *testing.T) {
	f := newFixture(t)
	macKey, err := hkdf.Key(sha256.New, make([]byte, 32), nil, "header", 32)
	require.NoError(t, err)
	mac := hmac.New(sha256.New, macKey)
	signed := "dapr.io/enc/v1\n" + `{"k":"aes","kw":1,"wfk":"AAAA","cph":1,"np":"AAAAAAAAAA=="}` + "\n"
	mac.Write([]byte(signed))
	_, err = f.decrypt(t, []byte(signed+base64.StdEncoding.EncodeToString(mac.Sum(nil))+"\n"))
	require.EqualError(t, err, "failed to perform operation: failed to validate the document's signature")
}

// A key file with a mistake is not quoted.
func TestKeysStaySecret(t *testing.T) {
	f := newFixture(t)
	const secret = "c2VjcmV0LWtleS1tYXRlcmlhbA"
	for name, content := range map[string]string{
		"a.json": `{"kty":"oct","k":"` + secret + `"`, "c.json": `{"kty":"oct","k":"` + secret + `*"}`,
		"d.json": secret, "e.json": `{"kty":"oct","k":["` + secret + `"]}`, "f.pem": "-----BEGIN PRIVATE KEY-----\n" + secret + "\n-----END PRIVATE KEY-----",
		"g.pem": secret, "h": secret, "i.json": `{"kty":"RSA","n":"` + secret + `","e":"` + secret + `","d":"` + secret + `"}`,
	} {
		f.write(t, name, []byte(content))
		for _, algorithm := range []string{"A256KW", "RSA"} {
			o := crypto.EncryptOptions{Component: "vault", KeyName: name, KeyWrapAlgorithm: algorithm}
			err := f.Encrypt(t.Context(), o, strings.NewReader("hello"), io.Discard)
			require.Error(t, err, name)
			assert.NotContains(t, err.Error(), secret, name)
		}
		document := f.encrypt(t, crypto.EncryptOptions{Component: "vault", KeyName: "aes", KeyWrapAlgorithm: "AES", DecryptionKeyName: name}, []byte("hello"))
		_, err := f.decrypt(t, document)
		require.Error(t, err, name)
		assert.NotContains(t, err.Error(), secret, name)
	}
	assert.Contains(t, f.log.String(), "cannot decrypt a document's key")
	assert.NotContains(t, f.log.String(), secret)
}

// zeros is a source of any size.
type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

func TestLargeStreamNeedsLittleMemory(t *testing.T) {
	f := newFixture(t)
	const size = 256 << 20
	pipe, out := io.Pipe()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	go func() { out.CloseWithError(f.Encrypt(t.Context(), withAES, io.LimitReader(zeros{}, size), out)) }()
	n := new(counter)
	require.NoError(t, f.Decrypt(t.Context(), crypto.DecryptOptions{Component: "vault"}, pipe, n))
	runtime.ReadMemStats(&after)
	assert.EqualValues(t, size, *n)
	assert.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(2<<20), "bytes allocated for 256 MiB")
}

type counter int64

func (c *counter) Write(p []byte) (int, error) {
	*c += counter(len(p))
	return len(p), nil
}

// The library's implementation fails here.
func TestDecryptAtTheSameTime(t *testing.T) {
	f := newFixture(t)
	var group sync.WaitGroup
	for range 20 {
		group.Go(func() {
			for range 20 {
				data := random(100)
				var document, read bytes.Buffer
				assert.NoError(t, f.Encrypt(t.Context(), withAES, bytes.NewReader(data), &document))
				assert.NoError(t, f.Decrypt(t.Context(), crypto.DecryptOptions{Component: "vault"}, &document, &read))
				assert.Equal(t, data, read.Bytes())
			}
		})
	}
	group.Wait()
}

// A component can be replaced while a stream that began with it goes on.
func TestStreamDoesNotHoldTheComponent(t *testing.T) {
	f := newFixture(t)
	in, feed := io.Pipe()
	var document bytes.Buffer
	done := make(chan error, 1)
	go func() { done <- f.Encrypt(t.Context(), withAES, in, &document) }()
	_, err := feed.Write([]byte("hello"))
	require.NoError(t, err)
	require.NoError(t, f.Components().Close(t.Context(), "vault"))
	require.NoError(t, feed.Close())
	require.NoError(t, <-done)
	_, err = f.decrypt(t, document.Bytes())
	require.EqualError(t, err, "crypto providers not configured")
}

func TestCancelledCaller(t *testing.T) {
	f := newFixture(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, f.Encrypt(ctx, withAES, strings.NewReader("hello"), io.Discard), context.Canceled)
	document := f.encrypt(t, withAES, []byte("hello"))
	require.ErrorIs(t, f.Decrypt(ctx, crypto.DecryptOptions{Component: "vault"}, bytes.NewReader(document), io.Discard), context.Canceled)
}

func TestMetrics(t *testing.T) {
	f := newFixture(t)
	_, err := f.decrypt(t, f.encrypt(t, withAES, []byte("hello")))
	require.NoError(t, err)
	_, err = f.Subtle().SubtleSignAlpha1(t.Context(), &runtimev1.SubtleSignRequest{ComponentName: "vault", KeyName: "none"})
	require.Error(t, err)
	page := httptest.NewRecorder()
	f.metrics.Handler().ServeHTTP(page, httptest.NewRequest(http.MethodGet, "/", http.NoBody))
	for _, labels := range []string{`operation="wrap_key",success="true"`, `operation="unwrap_key",success="true"`, `operation="sign",success="false"`} {
		assert.Contains(t, page.Body.String(), `dapr_component_crypto_count{app_id="app1",component="vault",namespace="",`+labels+"} 1\n")
	}
}

func FuzzDecrypt(f *testing.F) {
	block := crypto.New(crypto.Options{Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app1")})
	dir := f.TempDir()
	require.NoError(f, os.WriteFile(filepath.Join(dir, "aes"), bytes.Repeat([]byte{200}, 32), 0o600))
	spec := component.Spec{Name: "vault", Type: "crypto.dapr.localstorage", Version: "v1", Metadata: map[string]string{"path": dir}}
	require.NoError(f, block.Components().Open(f.Context(), spec))
	var document bytes.Buffer
	require.NoError(f, block.Encrypt(f.Context(), withAES, strings.NewReader("hello"), &document))
	f.Add(document.Bytes())
	f.Add([]byte("dapr.io/enc/v1\n{}\n\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		var out bytes.Buffer
		err := block.Decrypt(t.Context(), crypto.DecryptOptions{Component: "vault"}, bytes.NewReader(data), &out)
		// The scheme cannot tell an empty document from one that lost all its segments.
		if err == nil && out.Len() > 0 && out.String() != "hello" {
			t.Errorf("a changed document was decrypted: %q", out.Bytes())
		}
	})
}
