package jetstream

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"os"
	"path/filepath"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/client/natsconn"
)

func clientOptions(properties map[string]string) (o nats.Options, err error) {
	properties["natsURL"] = "nats://127.0.0.1:1"
	s, err := decode(properties)
	if err != nil {
		return o, err
	}
	for _, option := range s.identity() {
		if err := option(&o); err != nil {
			return o, err
		}
	}
	return o, nil
}

// Settings of pubsub.jetstream: name, token, jwt, seedKey, tls_client_cert, tls_client_key.
func TestIdentity(t *testing.T) {
	t.Parallel()
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	der, err := x509.CreateCertificate(rand.Reader, new(x509.Certificate), new(x509.Certificate), public, private)
	require.NoError(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	require.NoError(t, err)
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	key := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
	certFile, keyFile := filepath.Join(t.TempDir(), "cert"), filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(certFile, cert, 0o600))
	require.NoError(t, os.WriteFile(keyFile, key, 0o600))
	requireCertificate := func(o nats.Options) {
		got, err := o.TLSCertCB()
		require.NoError(t, err)
		require.Equal(t, der, got.Certificate[0])
	}

	o, err := clientOptions(map[string]string{"name": "shop", "token": "a b@c", "tls_client_cert": certFile, "tls_client_key": keyFile})
	require.NoError(t, err)
	require.Equal(t, "shop", o.Name)
	require.Equal(t, "a b@c", o.Token)
	requireCertificate(o)

	user, err := nkeys.CreateUser()
	require.NoError(t, err)
	seed, err := user.Seed()
	require.NoError(t, err)
	o, err = clientOptions(map[string]string{"jwt": "claims", "seedKey": string(seed), "tls_client_cert": string(cert), "tls_client_key": string(key)})
	require.NoError(t, err)
	requireCertificate(o)
	claims, err := o.UserJWT()
	require.NoError(t, err)
	require.Equal(t, "claims", claims)
	signature, err := o.SignatureCB([]byte("nonce"))
	require.NoError(t, err)
	require.NoError(t, user.Verify([]byte("nonce"), signature))

	_, err = clientOptions(map[string]string{"tls_client_cert": certFile, "tls_client_key": string(key)})
	require.EqualError(t, err, "tls_client_cert and tls_client_key must both be paths, or both be PEM text")
}

func TestAnErrorHasNoPartOfThePassword(t *testing.T) {
	t.Parallel()
	for _, password := range []string{"open sesame", "open/sesame", "open,sesame", "open#sesame", "open%sesame"} {
		_, err := natsconn.Connect(t.Context(), "nats://app:"+password+"@127.0.0.1:1", func() {})
		require.ErrorContains(t, err, "natsURL is not valid", password)
		require.NotRegexp(t, "open|sesame", err.Error())
	}
}
