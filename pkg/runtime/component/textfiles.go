package component

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// fileSettings can be the path of a text file that a driver of the component library reads while it opens.
var fileSettings = strings.Fields(`
	azureCertificateFile caCert caCertificatePath knownHostsFile MTLSClientCert MTLSClientKey MTLSRootCA
	oauth2ClientSecretPath oauth2CredentialsFile pemPath spnCertificateFile sslRootCert vaultTokenMountPath`)

// withPlainFiles calls open with a spec whose text files are in UTF-8 without a byte order mark. For
// a file in another form, open gets a private copy that exists until it returns.
func withPlainFiles[T any](s Spec, open func(Spec) (T, error)) (opened T, err error) {
	if catalog.Find(s.Type, s.Version) == nil { // a pluggable component is another process
		return open(s)
	}
	var dir string
	for name, path := range s.Metadata {
		if !slices.ContainsFunc(fileSettings, func(setting string) bool { return strings.EqualFold(setting, name) }) {
			continue
		}
		text, differs := plainText(path)
		if !differs {
			continue
		}
		if dir == "" {
			if dir, err = os.MkdirTemp("", "dapr-"); err != nil {
				return opened, fmt.Errorf("%s: save %s as UTF-8 without a byte order mark: %w", name, path, err)
			}
			defer os.RemoveAll(dir)
			s.Metadata = maps.Clone(s.Metadata)
		}
		s.Metadata[name] = filepath.Join(dir, name)
		if err := os.WriteFile(s.Metadata[name], text, 0o600); err != nil {
			return opened, fmt.Errorf("%s: save %s as UTF-8 without a byte order mark: %w", name, path, err)
		}
	}
	return open(s)
}

// plainText returns the text of a file, and whether the file differs from it in more than CRLF, which all
// drivers read. It leaves to the driver what is no text file: inline PEM, PKCS #12, a wrong path.
func plainText(path string) (text []byte, differs bool) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return nil, false
	}
	data, err := textfile.ReadRaw(path)
	if err != nil {
		return nil, false
	}
	text, err = textfile.Decode(data)
	return text, err == nil && !bytes.Equal(text, bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n")))
}
