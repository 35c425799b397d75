package record

import "strings"

// A SignatureChecker says whether a sidecar could verify histories. *signing.Signer is one.
type SignatureChecker interface {
	// Fits returns an error if a history with these numbers of rows cannot go on.
	Fits(events, signatures int) error
	// CheckCertificate returns an error if the signatures of a certificate's row would be rejected.
	CheckCertificate(row []byte) error
}

// CheckImported returns an error if a row from another installation shows that its instance could not go on here. key is
// the row's within the instance, without a hash tag.
func CheckImported(c SignatureChecker, key string, row []byte) error {
	if strings.HasPrefix(key, tablePrefix[certificates]) {
		return c.CheckCertificate(row)
	}
	if key != metadataKey {
		return nil
	}
	// An instance that ended before signing was turned on is harmless. Dapr's row does not say whether its instance has ended.
	if m, err := decodeMetadata(row); err == nil && !m.fromDapr && m.last == 0 {
		return c.Fits(m.spans[history].length, m.spans[signatures].length)
	}
	return nil
}
