package redact

import (
	"bytes"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/pathsetting"
	"github.com/hyperdapr/dapr/pkg/resource/secretsfile"
	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/system/environ"
	"github.com/hyperdapr/dapr/pkg/text/envfile"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

const (
	// maxDirs is the number of directories in which New looks for secrets. It takes the shallow ones first.
	maxDirs = 300
	// minSecret is the length of the shortest value of a secret store or a variable that is hidden wherever it stands.
	// Stores also have words such as "admin" or "orders", which may be the names of apps.
	minSecret = 8
)

// New returns a Redactor that knows the secrets in an environment of entries NAME=VALUE, and in directories with their
// subdirectories: the credentials in components, .env files and run files, and the content of local secret stores.
func New(env []string, dirs ...string) Redactor {
	k := knownIn(env)
	queue := slices.Clone(dirs)
	for i := 0; i < len(queue) && i < maxDirs; i++ {
		files, subdirs, _ := yamlfile.List(queue[i]) // what cannot be read here, a sidecar of this user cannot read
		for _, file := range files {
			text, _ := textfile.Read(file) // no sidecar has loaded it
			k.readRunFile(file, text)
			k.readComponents(file, text)
		}
		EachVariable(queue[i], k.variable)
		queue = append(queue, slices.DeleteFunc(subdirs, resource.IsForeignFolder)...)
	}
	k.readStores(queue[:min(len(queue), maxDirs)])
	return k.redactor()
}

// OfApps is New for apps whose variables, working directories and directories of resources are known. It reads neither
// subdirectories nor run files, which may name a pipe. A secret that is a part of a public name is not hidden.
func OfApps(env, dirs, resourceDirs, public []string) Redactor {
	k := knownIn(env)
	k.public = append(k.public, public...)
	for _, dir := range resourceDirs {
		files, _, _ := yamlfile.List(dir) // the sidecar reports what cannot be read
		for _, file := range files {
			text, _ := textfile.Read(file)
			k.readComponents(file, text)
		}
	}
	for _, dir := range dirs {
		EachVariable(dir, k.variable)
	}
	k.readStores(dirs)
	return k.redactor()
}

func knownIn(env []string) *known {
	k := &known{env: map[string]string{}}
	for _, entry := range env {
		name, value, _ := strings.Cut(entry, "=")
		k.env[name] = value
		k.variable(name, value)
	}
	return k
}

func (k *known) redactor() Redactor {
	// To mask a password such as "postgres" would garble every response, and the gaps would give it away.
	public := strings.ToLower(strings.Join(k.public, " "))
	return Redactor{secrettext.InAnyEncoding(slices.DeleteFunc(k.secrets, func(secret string) bool { return strings.Contains(public, secret) }))}
}

// known collects secrets.
type known struct {
	env     map[string]string
	secrets []string
	// public has the names and types of components, and the names of their settings and of secret variables.
	public []string
	// stores has the paths of local secret stores. A relative one starts at an unknown working directory.
	stores []string
}

// setting adds what a sidecar would hide of a component's setting.
func (k *known) setting(name, value string) {
	k.public = append(k.public, name)
	masked := secrettext.InSettings(map[string]string{name: value}, nil).Hide(value)
	if masked == value {
		return
	}
	// It fails for text that is not UTF-8, which is then hidden as a whole.
	pattern, err := regexp.Compile("(?s)^" + strings.ReplaceAll(regexp.QuoteMeta(masked), regexp.QuoteMeta(secrettext.Placeholder), "(.+?)") + "$")
	if err != nil {
		k.secrets = append(k.secrets, value)
	} else if match := pattern.FindStringSubmatch(value); match != nil {
		k.secrets = append(k.secrets, match[1:]...)
	}
}

func (k *known) secret(value string) {
	if len(value) >= minSecret {
		k.secrets = append(k.secrets, value)
	}
}

func (k *known) variable(name, value string) {
	isName := secrettext.MentionsName(name) || secrettext.NameKindOf(name) != secrettext.NoSecretName
	isSecret := isName && !filepath.IsAbs(value)
	if isSecret {
		k.public = append(k.public, name)
		k.secret(value)
	}
	if u, err := url.Parse(value); err == nil && (!isSecret || u.User != nil) {
		password, _ := u.User.Password() // "" if there is none
		k.public = append(k.public, u.Scheme)
		k.secret(password)
	}
}

// EachVariable calls visit for the variables in a directory's files with names such as .env, .env.local and test.env. It
// skips what it cannot read.
func EachVariable(dir string, visit func(name, value string)) {
	entries, _ := os.ReadDir(dir) // no app has read them either
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), ".env.") && filepath.Ext(entry.Name()) != ".env" {
			continue
		}
		path := filepath.Join(dir, entry.Name())
		if !isRegular(path) {
			continue
		}
		data, _ := textfile.ReadRaw(path)
		text, err := textfile.Decode(data)
		if err != nil { // the app itself may read a file in a code page, so its secrets in ASCII count
			text, _ = textfile.Decode(bytes.ToValidUTF8(data, []byte("?")))
		}
		variables := map[string]string{}
		_, _ = envfile.Parse(string(text), func(string) (string, bool) { return "", false }, variables) // those before a mistake count
		for name, value := range variables {
			visit(name, value)
		}
	}
}

// isRegular is false for the pipe that a password manager puts in place of a file. Reading that could block.
func isRegular(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

func (k *known) readRunFile(path string, text []byte) {
	if bytes.Contains(text, []byte("appDirPath")) {
		_, _ = runfile.Source{Path: path, Home: k.env["HOME"]}.Read(func(app *runfile.App) error { // the apps without mistakes count
			for _, entry := range app.Env {
				name, value, _ := strings.Cut(entry, "=")
				k.variable(name, value)
			}
			return nil
		})
	}
}

func (k *known) readComponents(path string, text []byte) {
	if !bytes.Contains(text, []byte("dapr.io/")) {
		return
	}
	found, _ := resource.Parse(path, text) // the others still count
	for _, c := range resource.Select[*resource.Component](found) {
		k.public = append(k.public, c.Metadata.Name, c.Spec.Type)
		for _, p := range c.Spec.Metadata {
			value := k.env[p.EnvRef]
			if p.Value != nil {
				value = string(*p.Value)
			}
			if value == "" || !strings.EqualFold(p.Name, "secretsFile") {
				k.setting(p.Name, value)
				continue
			}
			k.stores = append(k.stores, value)
			if !filepath.IsAbs(value) { // the directory of the resources may be the only one that New has
				k.stores = append(k.stores, filepath.Join(path, "..", "..", value), filepath.Join(path, "..", "..", "..", value))
			}
		}
	}
}

// readStores tries each directory as the working directory of a sidecar.
func (k *known) readStores(dirs []string) {
	var paths []string
	for _, store := range k.stores {
		if filepath.IsAbs(store) {
			paths = append(paths, store)
			continue
		}
		for _, dir := range dirs {
			paths = append(paths, pathsetting.Base{Home: k.env[environ.HomeVariable(runtime.GOOS)], Dir: dir}.SecretsFile(store))
		}
	}
	slices.Sort(paths)
	for _, path := range slices.Compact(paths) {
		if !isRegular(path) { // most of these paths are wrong
			continue
		}
		secrets, _ := secretsfile.Read(secretsfile.Settings{SecretsFile: path, NestedSeparator: ":"}) // its sidecar reports a mistake
		for _, values := range secrets {
			for _, value := range values {
				k.secret(value)
			}
		}
	}
}
