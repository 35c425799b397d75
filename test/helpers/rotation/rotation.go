// Package rotation gives tests the trust bundles that the steps of a change of the root leave.
package rotation

import (
	"crypto/x509"
	"encoding/pem"
	"errors"
	"time"

	"github.com/hyperdapr/dapr/pkg/security/authority"
)

// Rotate returns a bundle with a new root and a new issuer, which keeps the old roots.
func Rotate(old authority.Bundle, o authority.Options) (authority.Bundle, error) {
	next, err := authority.New(o)
	if err != nil {
		return authority.Bundle{}, err
	}
	return authority.Adopt(old, next, o)
}

// Prune returns the bundle with only its issuer and the root that has signed it.
func Prune(b authority.Bundle, now time.Time) (authority.Bundle, error) {
	a, err := authority.Parse(b, now)
	if err != nil {
		return authority.Bundle{}, err
	}
	first, _ := pem.Decode(b.Issuer)
	issuer, err := x509.ParseCertificate(first.Bytes)
	if err != nil {
		return authority.Bundle{}, err
	}
	for _, root := range a.Anchors() {
		if issuer.CheckSignatureFrom(root) == nil {
			return authority.Bundle{Anchors: encode(root.Raw), Issuer: encode(issuer.Raw), Key: b.Key}, nil
		}
	}
	return authority.Bundle{}, errors.New("no root has signed the issuer directly")
}

func encode(certificate []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
}
