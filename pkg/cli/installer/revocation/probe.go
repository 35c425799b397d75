package revocation

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"time"

	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
)

const (
	probeTimeout = 10 * time.Second
	// probeValidity is how long before and after its creation the certificate of a probe is valid. With a short time, a
	// process whose clock differs would seem to refuse the key.
	probeValidity = 30 * 24 * time.Hour
	// http2Preface makes a server respond. With TLS 1.3, only that shows whether it has accepted the client.
	http2Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
)

// peer is a sidecar or a service of the control plane.
type peer struct {
	name string
	// dial connects to its TLS port. It releases its resources when ctx ends.
	dial   func(ctx context.Context) (net.Conn, error)
	sentry bool
	// mayBeForeign is set if the process may use another authority.
	mayBeForeign bool
	// mayHideOld is set if the process may have a certificate of the old key even though its port has no TLS.
	mayHideOld bool
}

// observation is the result of a probe.
type observation struct {
	// chain is the certificate of the process with its issuers, or nil if the port has no TLS.
	chain   []*x509.Certificate
	refused bool
}

// credential returns the client certificate of a probe.
func credential(a *authority.Authority, sentry security.ID, now time.Time) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	chain, err := a.Sign(authority.Request{
		ID: sentry, DNSNames: []string{security.RevocationProbeName}, Public: key.Public(), Now: now, ClockSkew: probeValidity, TTL: probeValidity,
	})
	certificate := &tls.Certificate{PrivateKey: key}
	for _, c := range chain {
		certificate.Certificate = append(certificate.Certificate, c.Raw)
	}
	return certificate, err
}

// probe makes a TLS handshake, which works with every release. A process of this release that accepts the credential also
// renews its certificate and its roots at once.
func (p peer) probe(ctx context.Context, credential *tls.Certificate) (observation, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	raw, err := p.dial(ctx)
	if err != nil {
		return observation{}, err
	}
	context.AfterFunc(ctx, func() { raw.Close() })
	conn := tls.Client(raw, &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: security.RevocationProbeName, NextProtos: []string{"h2", "http/1.1"},
		InsecureSkipVerify:   true, //nolint:gosec // The caller examines the certificate, and no data is sent.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return credential, nil },
	})
	err = conn.HandshakeContext(ctx)
	if _, plain := errors.AsType[tls.RecordHeaderError](err); plain {
		return observation{}, nil
	}
	if err != nil {
		return observation{}, err
	}
	seen := observation{chain: conn.ConnectionState().PeerCertificates}
	_, _ = io.WriteString(conn, http2Preface) // After a refusal, Read has the better error.
	_, err = conn.Read(make([]byte, 1))
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" {
		seen.refused = true
		return seen, nil
	}
	return seen, err
}

// signedBy reports whether one of the authorities has signed one of the certificates.
func signedBy(certificates, authorities []*x509.Certificate) bool {
	for _, c := range certificates {
		for _, parent := range authorities {
			if c.CheckSignatureFrom(parent) == nil {
				return true
			}
		}
	}
	return false
}
