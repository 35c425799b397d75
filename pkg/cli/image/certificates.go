package image

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// certificateDirs returns where Docker and Podman have the authorities and the client certificates for a registry.
func (c Client) certificateDirs(registry string) (dirs []string) {
	parents := []string{"/etc/docker", "/etc/containers"}
	if c.home() != "" {
		parents = append(parents, filepath.Join(c.home(), ".docker"), filepath.Join(c.configDir(), "docker"), filepath.Join(c.configDir(), "containers"))
	}
	if runtime.GOOS == "windows" {
		registry = strings.ReplaceAll(registry, ":", "")
	}
	for _, parent := range parents {
		dirs = append(dirs, filepath.Join(parent, "certs.d", registry))
	}
	return dirs
}

// transport trusts what the engines trust for a registry. A file that cannot be used leads to an error of the handshake.
func (c Client) transport(registry string) *http.Transport {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	for _, dir := range c.certificateDirs(registry) {
		entries, _ := os.ReadDir(dir)
		for _, entry := range entries {
			file := filepath.Join(dir, entry.Name())
			switch filepath.Ext(file) {
			case ".crt":
				addAuthorities(config, file)
			case ".cert":
				if pair, err := tls.LoadX509KeyPair(file, strings.TrimSuffix(file, ".cert")+".key"); err == nil {
					config.Certificates = append(config.Certificates, pair)
				}
			}
		}
	}
	transport := deadpeer.InternetTransport()
	transport.TLSClientConfig = config
	return transport
}

func addAuthorities(config *tls.Config, file string) {
	if config.RootCAs == nil {
		config.RootCAs, _ = x509.SystemCertPool()
	}
	if config.RootCAs == nil { // the system has none
		config.RootCAs = x509.NewCertPool()
	}
	text, _ := textfile.Read(file)
	config.RootCAs.AppendCertsFromPEM(text)
}
