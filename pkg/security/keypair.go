package security

import (
	"crypto/tls"

	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// LoadKeyPair is tls.LoadX509KeyPair for files in every form that textfile reads.
func LoadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := textfile.Read(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := textfile.Read(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
