// Package servicetest helps to test control plane services with a certificate authority.
package servicetest

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	sentryv1 "github.com/dapr/dapr/pkg/proto/sentry/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
)

// CA is a certificate authority that signs every request.
type CA struct {
	sentryv1.UnimplementedCAServer

	// Address is the host:port of the CA's gRPC server.
	Address string
	// Anchors are its root certificates, and AnchorsFile a file with them.
	Anchors     []byte
	AnchorsFile string

	authority *authority.Authority
}

// sentry is the identity of a CA.
var sentry = security.ID{TrustDomain: "cluster.local", Namespace: "dapr-system", AppID: security.Sentry}

// StartCA starts a certificate authority that runs until the test ends.
func StartCA(t testing.TB) *CA {
	t.Helper()
	bundle, err := authority.New(authority.Options{ID: sentry, Now: time.Now(), ClockSkew: time.Minute})
	require.NoError(t, err)
	a, err := authority.Parse(bundle, time.Now())
	require.NoError(t, err)
	c := &CA{authority: a, Anchors: bundle.Anchors, AnchorsFile: filepath.Join(t.TempDir(), "ca.crt")}
	require.NoError(t, os.WriteFile(c.AnchorsFile, c.Anchors, 0o600))

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	chain, err := a.Sign(authority.Request{ID: sentry, Public: key.Public(), Now: time.Now(), ClockSkew: time.Minute, TTL: time.Hour})
	require.NoError(t, err)
	own := tls.Certificate{PrivateKey: key}
	for _, cert := range chain {
		own.Certificate = append(own.Certificate, cert.Raw)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	c.Address = l.Addr().String()
	server := grpc.NewServer(grpc.Creds(credentials.NewTLS(&tls.Config{Certificates: []tls.Certificate{own}, MinVersion: tls.VersionTLS13})))
	sentryv1.RegisterCAServer(server, c)
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)
	return c
}

// SignCertificate implements the sentry protocol.
func (c *CA) SignCertificate(_ context.Context, r *sentryv1.SignCertificateRequest) (*sentryv1.SignCertificateResponse, error) {
	block, _ := pem.Decode(r.GetCertificateSigningRequest())
	csr, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return nil, err
	}
	chain, err := c.authority.Sign(authority.Request{
		ID:       security.ID{TrustDomain: sentry.TrustDomain, Namespace: r.GetNamespace(), AppID: r.GetId()},
		Public:   csr.PublicKey,
		DNSNames: []string{"dapr-sidecar-injector." + r.GetNamespace() + ".svc"},
		Now:      time.Now(), ClockSkew: time.Minute, TTL: time.Hour,
	})
	if err != nil {
		return nil, err
	}
	var text []byte
	for _, cert := range chain {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})...)
	}
	return &sentryv1.SignCertificateResponse{WorkloadCertificate: text, TrustChainCertificates: [][]byte{c.Anchors}}, nil
}
