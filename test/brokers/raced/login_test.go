package raced

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"maps"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/kit/logger"
	"github.com/eclipse/paho.mqtt.golang/packets"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/mqtt"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/rabbitmq"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// properties are the metadata of a component, a subscription or an event.
type properties = map[string]string

func merged(all ...properties) properties {
	result := properties{}
	for _, p := range all {
		maps.Copy(result, p)
	}
	return result
}

func quiet() logger.Logger { return telemetry.ForDriver(telemetry.Discard()) }

// login connects a driver to the server at the URL, and closes it again.
type login func(ctx context.Context, url string, settings properties) error

func loginRabbitMQ(ctx context.Context, url string, settings properties) error {
	d := rabbitmq.New(quiet())
	defer d.Close()
	return d.Init(ctx, contrib.Metadata{Base: metadata.Base{Properties: merged(properties{"connectionString": url}, settings)}})
}

func loginRabbitMQBinding(ctx context.Context, url string, settings properties) error {
	d := rabbitmq.NewBinding(quiet())
	defer d.Close()
	return d.Init(ctx, bindings.Metadata{Base: metadata.Base{Properties: merged(properties{"host": url, "queueName": "login"}, settings)}})
}

func loginMQTT(ctx context.Context, url string, settings properties) error {
	d := mqtt.New(quiet())
	defer d.Close()
	return d.Init(ctx, contrib.Metadata{Base: metadata.Base{Properties: merged(properties{"url": url, "consumerID": "login"}, settings)}})
}

func loginMQTTBinding(ctx context.Context, url string, settings properties) error {
	d := mqtt.NewBinding(quiet())
	defer d.Close()
	err := d.Init(ctx, bindings.Metadata{Base: metadata.Base{Properties: merged(properties{"url": url, "consumerID": "login", "topic": "login"}, settings)}})
	if err == nil {
		_, err = d.Invoke(ctx, new(bindings.InvokeRequest))
	}
	return err
}

// gateway ends TLS in front of a server, and records what the clients send.
type gateway struct {
	address string
	// certificate and key are the gateway's TLS key pair, for 127.0.0.1. Clients may use them too.
	certificate, key string
	// identified counts the clients that have shown a certificate.
	identified atomic.Int32
	sent       lockedbuffer.Buffer
}

func newGateway(t *testing.T, server string) *gateway {
	t.Helper()
	donor := httptest.NewTLSServer(nil)
	donor.Close()
	own := donor.TLS.Certificates[0]
	key, err := x509.MarshalPKCS8PrivateKey(own.PrivateKey)
	require.NoError(t, err)
	g := &gateway{
		certificate: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: own.Certificate[0]})),
		key:         string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})),
	}
	config := &tls.Config{Certificates: []tls.Certificate{own}, ClientAuth: tls.RequestClientCert, VerifyConnection: func(s tls.ConnectionState) error {
		g.identified.Add(int32(len(s.PeerCertificates)))
		return nil
	}}
	g.address = servers.Relay(t, server, func(client, server net.Conn) {
		client = tls.Server(client, config)
		go func() {
			defer server.Close()
			io.Copy(io.MultiWriter(&g.sent, server), client)
		}()
		go func() {
			defer client.Close()
			io.Copy(client, server)
		}()
	})
	return g
}

func (g *gateway) trust() properties { return properties{"caCert": g.certificate} }

func (g *gateway) mutual() properties {
	return properties{"caCert": g.certificate, "clientCert": g.certificate, "clientKey": g.key}
}

// Settings of pubsub.rabbitmq and bindings.rabbitmq: caCert, clientCert, clientKey.
// Settings of pubsub.mqtt3 and bindings.mqtt3: caCert, clientCert, clientKey.
func checkTLS(t *testing.T, g *gateway, url string, try login) {
	t.Helper()
	before := g.identified.Load()
	require.ErrorContains(t, try(t.Context(), url, nil), "certificate")
	require.NoError(t, try(t.Context(), url, g.trust()))
	require.Equal(t, before, g.identified.Load())
	require.NoError(t, try(t.Context(), url, g.mutual()))
	require.Greater(t, g.identified.Load(), before)
	require.ErrorContains(t, try(t.Context(), url, properties{"caCert": "nonsense"}), "certificate")
}

// checkPasswordIsHidden uses passwords that end the host of a URL early. What is left of it names the test's own server, or none.
func checkPasswordIsHidden(t *testing.T, scheme string, try login) {
	t.Helper()
	port := servers.FreePort(t)
	for _, password := range []string{"secret/one", "secret#one", "secret?one", "secret%one", "secret^one", port + "/secret"} {
		err := try(t.Context(), scheme+"://127.0.0.1:"+password+"@127.0.0.1:"+port, nil)
		require.ErrorContains(t, err, "percent-encode special characters in the password", password)
		for _, part := range []string{"secret", "%on", port} {
			require.NotContains(t, err.Error(), part)
		}
	}
}

// Settings of pubsub.rabbitmq: connectionString, protocol, hostname, username, password, saslExternal, clientName, heartBeat.
// Settings of bindings.rabbitmq: host, externalSasl.
func (r *rabbit) login(t *testing.T) {
	g := newGateway(t, r.address)
	url := "amqps://guest:guest@" + g.address
	certificate, key := filepath.Join(t.TempDir(), "certificate"), filepath.Join(t.TempDir(), "key")
	require.NoError(t, os.WriteFile(certificate, []byte(g.certificate), 0o600))
	require.NoError(t, os.WriteFile(key, []byte(g.key), 0o600))
	for external, try := range map[string]login{"saslExternal": loginRabbitMQ, "externalSasl": loginRabbitMQBinding} {
		checkTLS(t, g, url, try)
		checkPasswordIsHidden(t, "amqp", try)
		require.ErrorContains(t, try(t.Context(), url, merged(g.mutual(), properties{external: "true"})), "SASL could not negotiate", "the server takes only passwords")
		require.NoError(t, try(t.Context(), url+"/?server_name_indication=example.com&heartbeat=30\n", g.trust()))
		require.ErrorContains(t, try(t.Context(), url+"/?server_name_indication=example.org", g.trust()), "not example.org")

		before := g.identified.Load()
		require.NoError(t, try(t.Context(), url+"/?certfile="+certificate+"&keyfile="+key, g.trust()))
		require.Greater(t, g.identified.Load(), before, "the setting caCert leaves the URL's client certificate in use")
		require.NoError(t, try(t.Context(), url+"/?cacertfile="+certificate, properties{"clientCert": g.certificate, "clientKey": g.key}))
	}
	require.NoError(t, loginRabbitMQ(t.Context(), "", merged(g.trust(), properties{"host": url})))

	parts := merged(g.trust(), properties{"protocol": "amqps", "hostname": g.address, "username": "guest", "password": "guest"})
	require.NoError(t, loginRabbitMQ(t.Context(), "", merged(parts, properties{"clientName": "my-shop", "heartBeat": "51s"})))
	require.Contains(t, g.sent.String(), "my-shop")
	require.Contains(t, g.sent.String(), "\x00\x02\x00\x00\x00\x33\xce", "the end of connection.tune-ok: the frame size, and 51 seconds")

	// The server pauses before it refuses a login, so these wait together.
	refusals := make(chan error)
	go func() {
		refusals <- loginRabbitMQ(t.Context(), "", merged(parts, properties{"username": "a@b", "password": "p@ss w/rd#1"}))
	}()
	go func() { refusals <- loginRabbitMQ(t.Context(), "amqps://other:p@ss word@"+g.address, g.trust()) }()
	require.ErrorContains(t, <-refusals, "username or password not allowed")
	require.ErrorContains(t, <-refusals, "username or password not allowed")
	require.Contains(t, g.sent.String(), "\x00a@b\x00p@ss w/rd#1")
	require.Contains(t, g.sent.String(), "\x00other\x00p@ss word")
}

// Settings of pubsub.mqtt3 and bindings.mqtt3: url.
func (m *mosquitto) login(t *testing.T) {
	for _, try := range []login{loginMQTT, loginMQTTBinding} {
		g := newGateway(t, m.address)
		checkTLS(t, g, "ssl://user:p@ss w%2Frd@"+g.address+"?a=b\n", try)
		checkPasswordIsHidden(t, "tcp", try)
		first, err := packets.ReadPacket(strings.NewReader(g.sent.String()))
		require.NoError(t, err)
		require.Equal(t, "user", first.(*packets.ConnectPacket).Username)
		require.Equal(t, "p@ss w/rd", string(first.(*packets.ConnectPacket).Password))
	}
}
