package authority

import (
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	stdpem "encoding/pem"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/dapr/kit/crypto/pem"

	"github.com/hyperdapr/dapr/pkg/security"
)

// Authority signs certificates. It is safe for concurrent use.
type Authority struct {
	bundle  Bundle
	anchors []*x509.Certificate
	chain   []*x509.Certificate // linear, with the issuer first
	path    []*x509.Certificate // from the issuer to its own root, with both
	key     crypto.Signer
}

// ErrExpired is the error of Parse for an expired issuer. The remedy depends on where the bundle is stored.
var ErrExpired = errors.New(IssuerKey + " expired")

// Parse checks that the parts of a bundle fit together and are valid now. The error names the
// invalid part.
func Parse(b Bundle, now time.Time) (*Authority, error) {
	if part := b.Missing(); part != "" {
		return nil, fmt.Errorf("%s is missing", part)
	}
	a := &Authority{bundle: b}
	var err error
	if a.anchors, err = pem.DecodePEMCertificates(b.Anchors); err != nil {
		return nil, fmt.Errorf("%s: %w", AnchorsKey, err)
	}
	if a.chain, err = pem.DecodePEMCertificates(b.Issuer); err != nil {
		return nil, fmt.Errorf("%s: %w", IssuerKey, err)
	}
	if a.key, err = ParseKey(b.Key); err != nil {
		return nil, fmt.Errorf("%s: %w", SecretKey, err)
	}
	issuer := a.chain[0]
	if same, err := pem.PublicKeysEqual(issuer.PublicKey, a.key.Public()); err != nil || !same {
		return nil, fmt.Errorf("%s is not the key of %s", SecretKey, IssuerKey)
	}
	if !issuer.IsCA || issuer.KeyUsage != 0 && issuer.KeyUsage&x509.KeyUsageCertSign == 0 {
		return nil, fmt.Errorf("%s does not belong to a certificate authority", IssuerKey)
	}
	if now.After(issuer.NotAfter) {
		return nil, fmt.Errorf("%w at %s", ErrExpired, issuer.NotAfter.UTC().Format(time.RFC3339))
	}
	paths, err := verify(issuer, a.chain, a.anchors, now)
	if err != nil {
		return nil, fmt.Errorf("%s is not signed by a root in %s: %w", IssuerKey, AnchorsKey, err)
	}
	a.path = paths[0]
	if !isLinear(a.chain) {
		if a.chain, err = a.linearize(now); err != nil {
			return nil, fmt.Errorf("%s: %w", IssuerKey, err)
		}
	}
	return a, nil
}

// ParseKey parses a private key in PEM: PKCS #8, SEC 1 or PKCS #1. The error contains no part
// of the key.
func ParseKey(data []byte) (crypto.Signer, error) {
	block, _ := stdpem.Decode(data)
	if block == nil {
		return nil, errNoKey
	}
	var key any
	var err error
	switch block.Type {
	case "PRIVATE KEY":
		key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
	case "EC PRIVATE KEY":
		key, err = x509.ParseECPrivateKey(block.Bytes)
	case "RSA PRIVATE KEY":
		key, err = x509.ParsePKCS1PrivateKey(block.Bytes)
	}
	signer, ok := key.(crypto.Signer)
	if err != nil || !ok {
		return nil, errNoKey
	}
	return signer, nil
}

var errNoKey = errors.New("not a private key in PEM")

// Bundle returns the bundle of this authority.
func (a *Authority) Bundle() Bundle { return a.bundle }

// Anchors returns the root certificates. The caller must not change the slice.
func (a *Authority) Anchors() []*x509.Certificate { return a.anchors }

// Expires returns when the issuer certificate expires.
func (a *Authority) Expires() time.Time { return a.chain[0].NotAfter }

// Request describes a certificate to sign.
type Request struct {
	ID     security.ID
	Public crypto.PublicKey
	// DNSNames are optional names of a server.
	DNSNames []string
	// The certificate is valid from Now minus ClockSkew until Now plus TTL, or until the
	// issuer certificate expires.
	Now            time.Time
	ClockSkew, TTL time.Duration
}

// Sign creates a certificate. It returns the certificate and its chain, in which each one is signed by the next.
func (a *Authority) Sign(r Request) ([]*x509.Certificate, error) {
	if err := r.ID.Validate(); err != nil {
		return nil, err
	}
	if r.TTL <= 0 {
		return nil, errors.New("the lifetime of a certificate must be positive")
	}
	template := &x509.Certificate{
		Subject:               pkix.Name{Organization: []string{r.ID.TrustDomain}},
		URIs:                  []*url.URL{r.ID.URL()},
		DNSNames:              r.DNSNames,
		NotBefore:             r.Now.Add(-r.ClockSkew),
		NotAfter:              earlier(r.Now.Add(r.TTL), a.Expires()),
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
	}
	leaf, err := sign(template, a.chain[0], r.Public, a.key)
	if err != nil {
		return nil, fmt.Errorf("sign the certificate of %s: %w", r.ID, err)
	}
	return slices.Concat([]*x509.Certificate{leaf}, trim(a.chain, a.anchors, r.Now)), nil
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}
