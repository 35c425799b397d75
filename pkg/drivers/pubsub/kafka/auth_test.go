package kafka_test

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lestrrat-go/jwx/v2/jwa"
	"github.com/lestrrat-go/jwx/v2/jws"
	"github.com/lestrrat-go/jwx/v2/jwt"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// authority is a self-signed certificate for 127.0.0.1, which servers and clients can both use.
type authority struct {
	pem, keyPEM string
	pair        tls.Certificate
	pool        *x509.CertPool
}

func newAuthority(t *testing.T) authority {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	require.NoError(t, err)
	a := authority{
		pem: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})), keyPEM: keyText(t, key),
		pair: tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, pool: x509.NewCertPool(),
	}
	a.pool.AppendCertsFromPEM([]byte(a.pem))
	return a
}

func keyText(t *testing.T, key crypto.PrivateKey) string {
	t.Helper()
	der, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

func (a authority) server() *tls.Config { return &tls.Config{Certificates: []tls.Certificate{a.pair}} }

func with(settings values, name, value string) values {
	all := maps.Clone(settings)
	all[name] = value
	return all
}

// requireEcho shows that both the producer and the consumer can connect.
func (s *server) requireEcho(settings values) {
	s.t.Helper()
	c := s.open(with(settings, "consumerGroup", rand.Text()))
	require.NoError(s.t, c.publish("echo", nil))
	c.subscribe(nil, nil).expect("echo")
}

func (s *server) requireRefusal(settings values, want string) {
	s.t.Helper()
	_, err := s.tryOpen(settings)
	require.ErrorContains(s.t, err, want)
}

// Settings of pubsub.kafka and bindings.kafka: authType, caCert, skipVerify.
func TestTLS(t *testing.T) {
	a := newAuthority(t)
	forBoth(t, func(s *server) {
		s.requireEcho(values{"authType": "certificate", "caCert": a.pem})
		other := values{"authType": "certificate", "caCert": newAuthority(s.t).pem}
		s.requireRefusal(other, "unknown authority")
		s.requireEcho(with(other, "skipVerify", "true"))
	}, kfake.TLS(a.server()))
}

// Settings of pubsub.kafka and bindings.kafka: clientCert, clientKey.
func TestMutualTLS(t *testing.T) {
	a, client := newAuthority(t), newAuthority(t)
	secure := a.server()
	secure.ClientAuth, secure.ClientCAs = tls.RequireAndVerifyClientCert, client.pool
	forBoth(t, func(s *server) {
		s.requireEcho(values{"authType": "mtls", "caCert": a.pem, "clientCert": client.pem, "clientKey": client.keyPEM})
		s.requireRefusal(values{"authType": "mtls", "caCert": a.pem, "clientCert": a.pem, "clientKey": a.keyPEM}, "connect to the brokers")
		s.requireRefusal(values{"authType": "mtls", "clientCert": client.pem, "clientKey": client.keyPEM}, "unknown authority")
	}, kfake.TLS(secure))
}

// Settings of pubsub.kafka and bindings.kafka: saslUsername, saslPassword, saslMechanism, disableTls, authRequired.
func TestPasswords(t *testing.T) {
	forBoth(t, func(s *server) {
		for user, mechanism := range map[string]string{"plain": "PLAINTEXT", "short": "SHA-256", "long": "SHA-512"} {
			settings := values{"authType": "password", "disableTls": "true", "saslUsername": user, "saslPassword": "secret", "saslMechanism": mechanism}
			s.requireEcho(settings)
			s.requireRefusal(with(settings, "saslPassword", "wrong"), "connect to the brokers")
		}
		deprecated := values{"authType": "", "authRequired": "true", "saslUsername": "plain", "saslPassword": "secret"}
		s.open(with(deprecated, "disableTls", "true"))
		s.requireRefusal(with(deprecated, "dialTimeout", "200ms"), "connect to the brokers") // it insists on TLS
	}, kfake.EnableSASL(), kfake.Superuser("PLAIN", "plain", "secret"), kfake.Superuser("SCRAM-SHA-256", "short", "secret"), kfake.Superuser("SCRAM-SHA-512", "long", "secret"))
}

// acceptTokens makes the server accept any OAUTHBEARER token, and returns the requests that have them.
func (s *server) acceptTokens() *requests[*kmsg.SASLAuthenticateRequest] {
	seen := watch[*kmsg.SASLAuthenticateRequest](s, kmsg.SASLAuthenticate)
	for _, key := range []kmsg.Key{kmsg.SASLHandshake, kmsg.SASLAuthenticate} {
		s.ControlKey(key.Int16(), func(request kmsg.Request) (kmsg.Response, error, bool) {
			s.KeepControl()
			if handshake, ok := request.(*kmsg.SASLHandshakeRequest); ok {
				assert.Equal(s.t, "OAUTHBEARER", handshake.Mechanism)
			}
			return request.ResponseKind(), nil, true
		})
	}
	return seen
}

// issuer starts an OIDC server, and returns its URL and its requests. Its token is always the same.
func issuer(t *testing.T, a authority, lifetime int) (string, chan *http.Request) {
	t.Helper()
	seen := make(chan *http.Request, 100)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.NoError(t, r.ParseForm())
		seen <- r
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token": "issued", "expires_in": %d}`, lifetime)
	}))
	server.TLS = a.server()
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.URL, seen
}

// Settings of pubsub.kafka and bindings.kafka: oidcTokenEndpoint, oidcClientID, oidcClientSecret, oidcScopes, oidcExtensions.
func TestOIDCWithASecret(t *testing.T) {
	a := newAuthority(t)
	forBoth(t, func(s *server) {
		tokens := s.acceptTokens()
		endpoint, asked := issuer(s.t, a, 3600)
		settings := values{
			"authType": "oidc", "caCert": a.pem, "oidcTokenEndpoint": endpoint, "oidcClientID": "shop", "oidcClientSecret": "secret",
			"oidcScopes": "kafka, orders", "oidcExtensions": `{"cluster": "c1"}`,
		}
		s.requireEcho(settings)
		require.Len(s.t, asked, 1, "the connections share a token")
		request := <-asked
		id, secret, _ := request.BasicAuth()
		require.Equal(s.t, "shop secret", id+" "+secret)
		require.Equal(s.t, url.Values{"grant_type": {"client_credentials"}, "scope": {"kafka orders"}}, request.PostForm)
		for _, token := range tokens.await(s.t, 2) {
			require.Equal(s.t, "n,,\x01auth=Bearer issued\x01cluster=c1\x01\x01", string(token.SASLAuthBytes))
		}

		untrusted, _ := issuer(s.t, newAuthority(s.t), 3600)
		s.requireRefusal(with(settings, "oidcTokenEndpoint", untrusted), "get a token from oidcTokenEndpoint")
		s.requireRefusal(with(settings, "oidcExtensions", "cluster=c1"), "JSON object")
	}, kfake.TLS(a.server()))
}

// Settings of pubsub.kafka and bindings.kafka: oidcClientAssertionCert, oidcClientAssertionKey, oidcKid, oidcAudience, oidcResource.
func TestOIDCWithAKey(t *testing.T) {
	a := newAuthority(t)
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	forBoth(t, func(s *server) {
		tokens := s.acceptTokens()
		endpoint, asked := issuer(s.t, a, 1)
		settings := values{
			"authType": "oidc_private_key_jwt", "caCert": a.pem, "oidcTokenEndpoint": endpoint, "oidcClientID": "shop",
			"oidcClientAssertionCert": a.pem, "oidcClientAssertionKey": keyText(s.t, key), "oidcKid": "k1", "oidcAudience": "brokers", "oidcResource": "api://kafka",
		}
		s.requireEcho(settings)
		require.Greater(s.t, len(asked), 1, "a token is replaced before it expires")
		require.Contains(s.t, string(tokens.list()[0].SASLAuthBytes), "Bearer issued")
		form := (<-asked).PostForm
		assertion := []byte(form.Get("client_assertion"))
		form.Del("client_assertion")
		require.Equal(s.t, url.Values{
			"grant_type": {"client_credentials"}, "client_id": {"shop"}, "scope": {"openid"}, "audience": {"brokers"}, "resource": {"api://kafka"},
			"client_assertion_type": {"urn:ietf:params:oauth:client-assertion-type:jwt-bearer"},
		}, form)
		_, err := jwt.Parse(assertion, jwt.WithKey(jwa.RS256, key.Public()), jwt.WithIssuer("shop"), jwt.WithSubject("shop"), jwt.WithAcceptableSkew(time.Hour))
		require.NoError(s.t, err)
		signed, err := jws.Parse(assertion)
		require.NoError(s.t, err)
		require.Equal(s.t, "k1", signed.Signatures()[0].ProtectedHeaders().KeyID())
		require.Contains(s.t, string(signed.Payload()), `"aud":"brokers"`)

		s.requireRefusal(with(settings, "oidcClientAssertionKey", a.keyPEM), "private RSA key")
		s.requireRefusal(with(settings, "oidcClientAssertionCert", ""), "needs the setting oidcClientAssertionCert")
	}, kfake.TLS(a.server()))
}

// Settings of pubsub.kafka and bindings.kafka: region, accessKey, secretKey, sessionToken, awsRegion, awsAccessKey, awsSecretKey, awsSessionToken.
func TestAWSIAM(t *testing.T) {
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(t.TempDir(), "none"))
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", filepath.Join(t.TempDir(), "none"))
	a := newAuthority(t)
	for binding, settings := range map[bool]values{
		false: {"region": "eu-west-1", "accessKey": "AKID", "secretKey": "secret", "sessionToken": "session"},
		true:  {"awsRegion": "eu-west-1", "awsAccessKey": "AKID", "awsSecretKey": "secret", "awsSessionToken": "session"},
	} {
		s := newServer(t, kfake.TLS(a.server()))
		s.binding = binding
		tokens := s.acceptTokens()
		s.requireEcho(with(with(settings, "authType", "awsiam"), "caCert", a.pem))
		_, token, _ := strings.Cut(strings.TrimRight(string(tokens.list()[0].SASLAuthBytes), "\x01"), "Bearer ")
		text, err := base64.RawURLEncoding.DecodeString(token)
		require.NoError(t, err)
		signed, err := url.Parse(string(text))
		require.NoError(t, err)
		require.Equal(t, "kafka-cluster:Connect", signed.Query().Get("Action"))
		require.Regexp(t, `^AKID/\d+/eu-west-1/kafka-cluster/`, signed.Query().Get("X-Amz-Credential"))
		require.Equal(t, "session", signed.Query().Get("X-Amz-Security-Token"))
	}
}
