package security

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"

	"github.com/spiffe/go-spiffe/v2/bundle/x509bundle"
	"github.com/spiffe/go-spiffe/v2/spiffeid"
	"github.com/spiffe/go-spiffe/v2/spiffetls/tlsconfig"
	"github.com/spiffe/go-spiffe/v2/svid/x509svid"
	"google.golang.org/grpc/credentials"
)

// Expect checks the identity of a server.
type Expect func(ID) error

// Exactly accepts only one identity.
func Exactly(want ID) Expect {
	return func(got ID) error {
		if got != want {
			return fmt.Errorf("the server's identity is %s, want %s", got, want)
		}
		return nil
	}
}

// App accepts the sidecar of an app in any trust domain: the caller does not know the app's
// trust domain.
func App(namespace, appID string) Expect {
	return func(got ID) error {
		if got.Namespace != namespace || got.AppID != appID {
			return fmt.Errorf("the server's identity is %s, want app %q in namespace %q", got, appID, namespace)
		}
		return nil
	}
}

func (e Expect) authorize(id spiffeid.ID, _ [][]*x509.Certificate) error {
	got, err := fromSPIFFE(id)
	if err != nil {
		return err
	}
	return e(got)
}

// anyone accepts every identity.
func anyone(ID) error { return nil }

// ServerConfig returns the TLS configuration of a server that requires client certificates.
// PeerID and ConnectionID return the client's identity. New connections use the newest
// certificate.
func ServerConfig(own x509svid.Source, anchors x509bundle.Source) *tls.Config {
	return strict(tlsconfig.MTLSServerConfig(own, anchors, Expect(anyone).authorize))
}

// OpenServerConfig returns the TLS configuration of a server that accepts clients without a
// certificate, such as the Kubernetes API server.
func OpenServerConfig(own x509svid.Source) *tls.Config {
	c := strict(tlsconfig.TLSServerConfig(own))
	c.MinVersion = tls.VersionTLS12 // for old API servers
	return c
}

// ClientConfig returns the TLS configuration of a client that has a certificate and checks the
// server's identity.
func ClientConfig(own x509svid.Source, anchors x509bundle.Source, e Expect) *tls.Config {
	return strict(tlsconfig.MTLSClientConfig(own, anchors, e.authorize))
}

// anonymousConfig returns the TLS configuration of a client without a certificate.
func anonymousConfig(anchors x509bundle.Source, e Expect) *tls.Config {
	return strict(tlsconfig.TLSClientConfig(anchors, e.authorize))
}

// strict disables session resumption, which would skip the check of the certificate.
func strict(c *tls.Config) *tls.Config {
	c.MinVersion = tls.VersionTLS13
	c.SessionTicketsDisabled = true
	return c
}

// ServerCredentials returns ServerConfig for a gRPC server. A probe of a revocation causes a Refresh.
func (p *Provider) ServerCredentials() credentials.TransportCredentials {
	return credentials.NewTLS(p.probedConfig(anyone))
}

// AcceptProbes lets a revocation probe a server with OpenServerConfig.
func (p *Provider) AcceptProbes(server *tls.Config) {
	probed := p.probedConfig(func(client ID) error { return fmt.Errorf("the client %s is not a probe", client) })
	server.GetConfigForClient = func(hello *tls.ClientHelloInfo) (config *tls.Config, _ error) {
		if hello.ServerName == RevocationProbeName {
			config = probed
		}
		return config, nil
	}
}

// probedConfig accepts probes, and the clients that e accepts.
func (p *Provider) probedConfig(e Expect) *tls.Config {
	return strict(tlsconfig.MTLSServerConfig(p, p.o.Anchors, func(id spiffeid.ID, verified [][]*x509.Certificate) error {
		// Sentry never signs that name, so only a holder of the issuer's key can cause requests.
		if slices.Contains(verified[0][0].DNSNames, RevocationProbeName) {
			p.Refresh()
			return nil
		}
		return e.authorize(id, verified)
	}))
}

// ClientCredentials returns ClientConfig for a gRPC client.
func (p *Provider) ClientCredentials(e Expect) credentials.TransportCredentials {
	return credentials.NewTLS(ClientConfig(p, p.o.Anchors, e))
}
