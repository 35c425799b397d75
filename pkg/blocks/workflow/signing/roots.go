package signing

import (
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dapr/kit/crypto/spiffe/signer"
	"github.com/dapr/kit/crypto/spiffe/trustanchors"
	"github.com/spiffe/go-spiffe/v2/bundle/x509bundle"
	"github.com/spiffe/go-spiffe/v2/spiffeid"

	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/security"
)

// revokedGrace is how long after its revocation a root still verifies events. A sidecar that has missed the revocation,
// or whose clock is ahead, must not leave unreadable histories. A thief gains nothing, because events can be backdated.
const revokedGrace = defaults.WorkloadCertTTL

// roots gives the library the one method of its interface that a verification calls.
type roots struct {
	trustanchors.Interface
	list func() []*x509.Certificate
}

func (r roots) GetX509BundleForTrustDomain(td spiffeid.TrustDomain) (*x509bundle.Bundle, error) {
	all := slices.Clone(r.list())
	for i, root := range all {
		if security.IsRevoked(root) {
			longer := *root
			longer.NotAfter = root.NotAfter.Add(revokedGrace)
			all[i] = &longer
		}
	}
	return x509bundle.FromX509Authorities(td, all), nil
}

// errUntrusted says that a certificate leads to none of the sidecar's roots.
var errUntrusted = errors.New("the certificate is not trusted")

// verifyUnderRoots runs a verification of signatures by the certificate chains. The error is errUntrusted if the
// signatures are right and only trust is missing. Package x509 reports that in several ways, one of them without a type,
// so a failed verification is repeated with the signers as roots.
func (s *Signer) verifyUnderRoots(chains [][]byte, verify func(*signer.Signer) error) error {
	if verify(s.verifier) == nil {
		return nil
	}
	var signers []*x509.Certificate
	for _, chain := range chains {
		if certs, _ := x509.ParseCertificates(chain); len(certs) > 0 { // verify reports a damaged one.
			signers = append(signers, certs[0])
		}
	}
	if err := verify(signer.New(nil, roots{list: func() []*x509.Certificate { return signers }})); err != nil {
		return err
	}
	return errUntrusted
}

// verifyChain checks a certificate chain for a time.
func (s *Signer) verifyChain(chain []byte, at time.Time) error {
	return s.verifyUnderRoots([][]byte{chain}, func(verifier *signer.Signer) error { return verifier.VerifyCertChainOfTrust(chain, at) })
}

// failed classifies an error of the verification of something stored. An unknown root is much more
// often a replaced one than a forged one, and must not end every instance of the app for good.
func failed(what string, err error) error {
	if errors.Is(err, errUntrusted) {
		return fmt.Errorf("%w: %s is signed under a root certificate that the sidecar does not trust; "+
			"add that root to the trust anchors again, or purge the instance", ErrSetup, what)
	}
	return fmt.Errorf("%w for %s: %w", ErrTampered, what, err)
}
