package lint

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/catalog"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/textfile"
)

// pathSetting describes settings that name something which must exist when their component opens.
type pathSetting struct {
	// types is a part of the names of the types, or "" for all that read the settings.
	types string
	// names has spaces between the names.
	names  string
	folder bool
	// paths finds the paths in a value. It is nil if the value is the path.
	paths func(value string) []string
}

// pathSettings leaves out what a driver creates, such as the rootPath of bindings.localstorage.
var pathSettings = []pathSetting{
	{names: `azureCertificateFile caCertificatePath knownHostsFile kubeconfigPath oauth2ClientSecretPath oauth2CredentialsFile
		pemPath secretsFile spnCertificateFile vaultServiceAccountTokenPath vaultTokenMountPath`},
	{names: "tls_client_cert tls_client_key", paths: unless(pemBlock)},
	{names: "sslRootCert", paths: unless(`^system$`)},
	{types: "bindings.http", names: "MTLSClientCert MTLSClientKey MTLSRootCA", paths: unless(pemBlock)},
	{types: "pubsub.pulsar", names: "publicKey privateKey", paths: unless(pemBlock)},
	{types: "secretstores.hashicorp.vault", names: "caCert"},
	{types: "secretstores.hashicorp.vault", names: "caPath", folder: true},
	{types: "crypto.dapr.localstorage", names: "path", folder: true},
	{types: "crypto.dapr.jwks", names: "jwks", paths: unless(`^https?://|^\s*\{\s*"|^e[wy][A-Za-z0-9+/]{20,}=*\s*$`)}, // a URL, JSON, or JSON in base64
	{types: ".wasm", names: "url", paths: matches(`^file://(.+)`)},
	{types: ".postgres", names: "connectionString url", paths: postgresFiles},
	{types: ".cockroachdb", names: "connectionString url", paths: postgresFiles},
	{types: "state.sqlite", names: "connectionString url", folder: true, paths: sqliteFolder},
}

const pemBlock = `-----BEGIN `

// unless is for a setting that is a path if it does not match the pattern.
func unless(pattern string) func(string) []string {
	other := regexp.MustCompile(pattern)
	return func(value string) []string {
		if other.MatchString(value) {
			return nil
		}
		return []string{value}
	}
}

// matches finds the paths that the groups of the pattern match.
func matches(pattern string) func(string) []string {
	path := regexp.MustCompile(pattern)
	return func(value string) (paths []string) {
		for _, groups := range path.FindAllStringSubmatch(value, -1) {
			paths = append(paths, strings.Join(groups[1:], ""))
		}
		return paths
	}
}

var postgresKeywords = matches(`(?:^|\s)ssl(?:rootcert|cert|key)\s*=\s*(?:'([^']*)'|(\S+))`)

func postgresFiles(connection string) []string {
	paths := postgresKeywords(connection)
	if u, err := url.Parse(connection); err == nil && strings.HasPrefix(u.Scheme, "postgres") {
		q := u.Query()
		paths = slices.Concat(q["sslrootcert"], q["sslcert"], q["sslkey"])
	}
	return slices.DeleteFunc(paths, func(path string) bool { return path == "system" })
}

// sqliteFolder returns the folder of a database, because SQLite creates only the file.
func sqliteFolder(connection string) []string {
	name, options, _ := strings.Cut(strings.TrimPrefix(connection, "file:"), "?")
	name, err := url.PathUnescape(name)
	if err != nil || strings.HasPrefix(name, "//") || strings.Contains(options, "mode=memory") {
		return nil
	}
	return []string{filepath.Dir(name)}
}

// pathSettingOf returns nil if the setting has no path.
func pathSettingOf(typ *catalog.Component, name string) *pathSetting {
	for i, s := range pathSettings {
		same := func(other string) bool { return strings.EqualFold(name, other) }
		if strings.Contains(typ.Type, s.types) && slices.ContainsFunc(strings.Fields(s.names), same) && (s.types != "" || typ.Reads(name)) {
			return &pathSettings[i]
		}
	}
	return nil
}

// checkPaths warns of the files and folders that a sidecar would not find. They are no errors, because a build or a
// volume can add them later.
func (c *checker) checkPaths(component *resource.Component) {
	typ := catalog.Find(component.Spec.Type, component.Spec.Version)
	if typ == nil {
		return
	}
	for i, item := range component.Spec.Metadata {
		s := pathSettingOf(typ, item.Name)
		if s == nil || item.Value == nil {
			continue
		}
		paths := []string{string(*item.Value)}
		if s.paths != nil {
			paths = s.paths(paths[0])
		}
		for _, path := range paths {
			for _, u := range c.users(component.Head()) {
				if problem := s.problem(path, u, component.Source.File); problem != "" {
					c.warning(component.Head(), fmt.Sprintf("spec.metadata[%d].value", i), "%s: %s", item.Name, problem)
				} else if typ.Type == "secretstores.local.file" {
					c.secretsOf(component, short(u.dir))
				}
			}
		}
	}
}

// users returns the apps that load a resource. If no run file has its folder, "dapr run" is assumed to start in the
// current one.
func (c *checker) users(h *resource.Header) []use {
	if !slices.ContainsFunc(c.uses, func(u use) bool { return slices.Contains(u.folders, c.folderOf(h.Source.File)) }) {
		return []use{{dir: "."}}
	}
	return slices.DeleteFunc(slices.Clone(c.uses), func(u use) bool { return !c.loads(u, h) })
}

// hasTemplate matches what a sidecar replaces, such as {podName}, and what a program before it does, such as ${HOME}.
var hasTemplate = regexp.MustCompile(`\{.*\}`)

// problem says why an app cannot open a path in a resource file, or returns "".
func (s *pathSetting) problem(path string, u use, file string) string {
	if u.app != "" {
		path = strings.ReplaceAll(path, "{appID}", u.app)
	}
	if path == "" || hasTemplate.MatchString(path) {
		return ""
	}
	full := path
	if !filepath.IsAbs(path) {
		full = short(filepath.Join(u.dir, path))
	}
	info, err := os.Stat(full)
	switch {
	case err == nil && info.IsDir() == s.folder:
		return ""
	case err == nil && s.folder:
		return full + " is a file, but must be a directory"
	case err == nil:
		return full + " is a directory, but must be a file"
	case s.paths != nil && !s.folder && !strings.Contains(path, "."): // it may be a key, which no message shows
		return "the value names no file that exists"
	case !errors.Is(err, fs.ErrNotExist):
		return fmt.Sprintf("%s cannot be opened: %v", full, textfile.Cause(err))
	}
	return full + " does not exist" + pathHint(path, u, file)
}

// pathHint says where a path is looked up, and what the user may have meant.
func pathHint(path string, u use, file string) string {
	switch {
	case filepath.IsAbs(path):
		return ""
	case strings.HasPrefix(path, "~"), strings.HasPrefix(path, "$"):
		return "; a sidecar expands neither ~ nor variables, so write the whole path"
	}
	hint := `; the path is relative to the directory in which "dapr run" starts`
	if u.app != "" {
		hint = "; the path is relative to the directory of the app " + u.app
	}
	for _, base := range []string{filepath.Dir(file), filepath.Join(filepath.Dir(file), ".."), "."} {
		meant := filepath.Join(base, path)
		if _, err := os.Stat(meant); err != nil {
			continue
		}
		if relative, err := filepath.Rel(realPath(u.dir), realPath(meant)); err == nil {
			return hint + "; did you mean " + filepath.ToSlash(relative) + "?"
		}
	}
	return hint
}
