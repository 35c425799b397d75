package installation

import (
	"crypto/x509"
	"encoding/pem"
	"slices"
)

// SharesRoot reports whether the data of the Secret TrustBundle has one of the certificates in anchors. It compares their
// keys, which renewals and revocations keep, so only another authority has none of them.
func SharesRoot(secret map[string][]byte, anchors []byte) bool {
	var known []string
	for _, text := range secret { // The names of the keys depend on the chart's values.
		known = append(known, publicKeys(text)...)
	}
	return slices.ContainsFunc(publicKeys(anchors), func(root string) bool { return slices.Contains(known, root) })
}

func publicKeys(text []byte) (keys []string) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		identity := block.Bytes
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			identity = c.RawSubjectPublicKeyInfo
		}
		keys = append(keys, string(identity))
	}
	return keys
}
