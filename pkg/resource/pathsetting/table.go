package pathsetting

import (
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

// Need says what must exist when a component opens.
type Need int

// The needs of drivers.
const (
	// Nothing must exist, because the driver creates the path or uses it later.
	Nothing Need = iota
	// File is a file that the driver reads.
	File
	// Directory is a directory that the driver reads.
	Directory
	// Parent is the directory of a file that the driver creates.
	Parent
)

// editor calls replace with each path in a value, and returns the value with the results.
type editor func(value string, replace func(path string) string) string

// row describes settings that have paths on the sidecar's machine.
type row struct {
	// types is a part of the names of the types, or "" for all that read the settings.
	types string
	// names has spaces between the names.
	names string
	need  Need
	// edit is nil if the value is the path.
	edit editor
}

// table lists the settings with paths. The first row that matches counts.
var table = []row{
	{names: `azureCertificateFile caCertificatePath knownHostsFile kubeconfigPath oauth2ClientSecretPath oauth2CredentialsFile
		pemPath secretsFile spnCertificateFile vaultServiceAccountTokenPath vaultTokenMountPath`, need: File},
	{names: "clientConfigPath logDir"},
	{names: "tls_client_cert tls_client_key", need: File, edit: unless(pemBlock)},
	{names: "sslRootCert", need: File, edit: unless(`^system$`)},
	{types: "bindings.aws.s3", names: "filePath"},
	{types: "bindings.http", names: "MTLSClientCert MTLSClientKey MTLSRootCA", need: File, edit: unless(pemBlock)},
	{types: "pubsub.pulsar", names: "publicKey privateKey", need: File, edit: unless(pemBlock)},
	{types: "secretstores.hashicorp.vault", names: "caCert", need: File},
	{types: "secretstores.hashicorp.vault", names: "caPath", need: Directory},
	{types: "crypto.dapr.localstorage", names: "path", need: Directory},
	{types: "crypto.dapr.jwks", names: "jwks", need: File, edit: unless(`^https?://|^\s*\{\s*"|^e[wy][A-Za-z0-9+/]{20,}=*\s*$`)}, // a URL, JSON, or JSON in base64
	{types: "nameresolution.local", names: "folder"},
	{types: ".localstorage", names: "rootPath"},
	{types: ".wasm", names: "url", need: File, edit: editFileURL},
	{types: ".postgres", names: "connectionString url", need: File, edit: editPostgres},
	{types: ".cockroachdb", names: "connectionString url", need: File, edit: editPostgres},
	{types: "state.sqlite", names: "connectionString url", need: Parent, edit: editSQLiteURI},
	{types: "nameresolution.sqlite", names: "connectionString url", need: Parent, edit: editSQLiteURI},
	{types: ".sqlite", names: "connectionString", edit: editSQLite},
}

// find returns nil if the setting has no path, as those of pluggable components.
func find(typ, name string) *row {
	typ = catalog.Canonical(typ)
	known := catalog.Find(typ, "")
	if known == nil && !strings.HasPrefix(typ, "nameresolution.") {
		return nil
	}
	same := func(other string) bool { return strings.EqualFold(name, other) }
	for i, r := range table {
		ofType := strings.Contains(typ, r.types) && (r.types != "" || known != nil && known.Reads(name))
		if ofType && slices.ContainsFunc(strings.Fields(r.names), same) {
			return &table[i]
		}
	}
	return nil
}

func (r *row) replace(value string, replace func(path string) string) string {
	if r.edit == nil {
		return replace(value)
	}
	return r.edit(value, replace)
}

const pemBlock = `-----BEGIN `

// unless is for a setting that is a path if it does not match the pattern.
func unless(pattern string) editor {
	other := regexp.MustCompile(pattern)
	return func(value string, replace func(string) string) string {
		if other.MatchString(value) {
			return value
		}
		return replace(value)
	}
}

func editFileURL(value string, replace func(string) string) string {
	if path, isFile := strings.CutPrefix(value, "file://"); isFile {
		return "file://" + replace(path)
	}
	return value
}

var (
	postgresParameter = regexp.MustCompile(`([?&]ssl(?:rootcert|cert|key)=)([^&\s]+)`)
	postgresKeyword   = regexp.MustCompile(`((?:^|\s)ssl(?:rootcert|cert|key)\s*=\s*)('[^']*'|\S+)`)
)

func editPostgres(value string, replace func(string) string) string {
	pattern := postgresKeyword
	decode := func(text string) string { return strings.Trim(text, "'") }
	encode := func(path string) string { return "'" + strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(path) + "'" }
	if strings.HasPrefix(strings.TrimSpace(value), "postgres") {
		pattern = postgresParameter
		decode = func(text string) string {
			path, _ := url.QueryUnescape(text) // the driver reports an invalid escape
			return path
		}
		encode = func(path string) string { return strings.ReplaceAll(url.QueryEscape(path), "+", "%20") }
	}
	return pattern.ReplaceAllStringFunc(value, func(match string) string {
		groups := pattern.FindStringSubmatch(match)
		path := decode(groups[2])
		if path == "system" {
			return match
		}
		if replaced := replace(path); replaced != path {
			return groups[1] + encode(replaced)
		}
		return match
	})
}

// editSQLite is for a path or a file: URI.
func editSQLite(value string, replace func(string) string) string {
	if strings.HasPrefix(strings.TrimSpace(value), "file:") {
		return editSQLiteURI(value, replace)
	}
	path := strings.TrimSpace(value)
	if replaced := replace(path); replaced != path {
		return replaced
	}
	return value
}

// editSQLiteURI is for a file: URI whose scheme may be left out, as the drivers of components-contrib read it.
func editSQLiteURI(value string, replace func(string) string) string {
	escaped, options, hasOptions := strings.Cut(strings.TrimPrefix(strings.TrimSpace(value), "file:"), "?")
	if strings.HasPrefix(escaped, "//~") {
		escaped = escaped[len("//"):]
	}
	path, err := url.PathUnescape(escaped)
	if err != nil { // SQLite keeps a % that begins no escape
		path = escaped
	}
	if strings.HasPrefix(path, "//") || strings.Contains(options, "mode=memory") {
		return value
	}
	replaced := replace(path)
	if replaced == path {
		return value
	}
	value = "file:" + strings.NewReplacer("%", "%25", "?", "%3F", "#", "%23").Replace(filepath.ToSlash(replaced))
	if hasOptions {
		value += "?" + options
	}
	return value
}
