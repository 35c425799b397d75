// Package authority creates and replaces the root and issuer certificates of the certificate
// authority, and signs certificates with them. It does not store anything.
package authority

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"net/url"
	"slices"
	"time"

	"github.com/dapr/kit/crypto/pem"

	"github.com/hyperdapr/dapr/pkg/security"
)

// Names of the parts of a Bundle, as files or as keys in a Secret.
const (
	AnchorsKey = "ca.crt"
	IssuerKey  = "issuer.crt"
	SecretKey  = "issuer.key"
)

// RootLifetime is the default lifetime of the root and issuer certificates of sentry and the CLI. A renewal keeps the key,
// so a shorter one would protect nothing, and would break whatever holds an old copy of the root.
const RootLifetime = 3650 * 24 * time.Hour

// Lifetime applies if Options has none. Such an authority is Outdated.
const Lifetime = 365 * 24 * time.Hour

// Bundle holds the certificates and the key as PEM.
type Bundle struct {
	// Anchors are the root certificates.
	Anchors []byte
	// Issuer is the issuer certificate, followed by intermediate certificates.
	Issuer []byte
	// Key is the issuer's private key.
	Key []byte
}

// Missing returns the name of a missing part, or "".
func (b Bundle) Missing() string {
	for _, part := range []struct {
		name string
		data []byte
	}{{AnchorsKey, b.Anchors}, {IssuerKey, b.Issuer}, {SecretKey, b.Key}} {
		if len(bytes.TrimSpace(part.data)) == 0 {
			return part.name
		}
	}
	return ""
}

// Empty reports whether all parts are missing.
func (b Bundle) Empty() bool {
	return len(bytes.TrimSpace(slices.Concat(b.Anchors, b.Issuer, b.Key))) == 0
}

// Equal reports whether two bundles have the same content.
func (b Bundle) Equal(o Bundle) bool {
	return bytes.Equal(b.Anchors, o.Anchors) && bytes.Equal(b.Issuer, o.Issuer) && bytes.Equal(b.Key, o.Key)
}

// Options describe the certificates to create.
type Options struct {
	// ID is the identity of the certificate authority.
	ID security.ID
	// Now is the current time. Certificates are valid from Now minus ClockSkew, so that
	// processes whose clocks are late accept them.
	Now       time.Time
	ClockSkew time.Duration
	// Lifetime of root and issuer; 0 means the constant Lifetime.
	Lifetime time.Duration
	// RootKey is the private key of the root. Without it, a key is created and not kept.
	RootKey crypto.Signer
}

func (o Options) lifetime() time.Duration { return cmp.Or(o.Lifetime, Lifetime) }

// New creates a root and an issuer certificate.
func New(o Options) (Bundle, error) {
	root, issuer, key, err := generate(o)
	if err != nil {
		return Bundle{}, err
	}
	return encode([]*x509.Certificate{root}, []*x509.Certificate{issuer}, key)
}

func generate(o Options) (root, issuer *x509.Certificate, key crypto.Signer, err error) {
	rootKey := o.RootKey
	if rootKey == nil {
		if rootKey, err = newKey(); err != nil {
			return nil, nil, nil, err
		}
	}
	if key, err = newKey(); err != nil {
		return nil, nil, nil, err
	}
	root, err = sign(o.template(rootRole), nil, rootKey.Public(), rootKey)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("root certificate: %w", err)
	}
	template := o.template(issuerRole)
	if o.RootKey != nil {
		template = o.template(userIssuerRole)
	}
	template.URIs = []*url.URL{o.ID.URL()}
	issuer, err = sign(template, root, key.Public(), rootKey)
	if err != nil {
		return nil, nil, nil, fmt.Errorf("issuer certificate: %w", err)
	}
	return root, issuer, key, nil
}

// newKey uses ECDSA, because AWS IAM Roles Anywhere accepts only that and RSA.
func newKey() (crypto.Signer, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) }

// Roles end the common names of certificates. Generated recognizes stored authorities by them.
const (
	rootRole   = "root"
	issuerRole = "issuer"
	// userIssuerRole marks the issuer of a root whose key the user has.
	userIssuerRole = "user issuer"
)

func subject(trustDomain, role string) pkix.Name {
	return pkix.Name{Organization: []string{trustDomain}, CommonName: trustDomain + " " + role}
}

// A serial number has randomBits random bits. chosenLifetimeBit tells a year that the user has chosen from the default of
// earlier releases. The names cannot carry that mark, because those releases recognize an authority by them.
const (
	randomBits        = 127
	chosenLifetimeBit = 128
)

// template returns a certificate authority. It does not limit the authorities below it, because
// every issuer cross-signs its successor.
func (o Options) template(role string) *x509.Certificate {
	serial := new(big.Int)
	if o.Lifetime != 0 {
		serial.SetBit(serial, chosenLifetimeBit, 1)
	}
	return &x509.Certificate{
		SerialNumber:          serial,
		Subject:               subject(o.ID.TrustDomain, role),
		NotBefore:             o.Now.Add(-o.ClockSkew),
		NotAfter:              o.Now.Add(o.lifetime()),
		KeyUsage:              x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
		BasicConstraintsValid: true,
		IsCA:                  true,
	}
}

// sign creates a certificate. Without a parent it is self-signed.
func sign(template, parent *x509.Certificate, public crypto.PublicKey, key crypto.Signer) (*x509.Certificate, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), randomBits))
	if err != nil {
		return nil, err
	}
	if template.SerialNumber != nil {
		serial.SetBit(serial, chosenLifetimeBit, template.SerialNumber.Bit(chosenLifetimeBit))
	}
	template.SerialNumber = serial
	if parent == nil {
		parent = template
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, public, key)
	if err != nil {
		return nil, err
	}
	return x509.ParseCertificate(der)
}

func encode(anchors, chain []*x509.Certificate, key crypto.Signer) (b Bundle, err error) {
	for _, c := range anchors {
		text, err := pem.EncodeX509(c)
		if err != nil {
			return b, err
		}
		b.Anchors = append(b.Anchors, text...)
	}
	for _, c := range chain {
		text, err := pem.EncodeX509(c)
		if err != nil {
			return b, err
		}
		b.Issuer = append(b.Issuer, text...)
	}
	b.Key, err = pem.EncodePrivateKey(key)
	return b, err
}

func pool(certs []*x509.Certificate) *x509.CertPool {
	p := x509.NewCertPool()
	for _, c := range certs {
		p.AddCert(c)
	}
	return p
}
