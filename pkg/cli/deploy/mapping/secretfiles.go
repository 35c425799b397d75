package mapping

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	kitstrings "github.com/dapr/kit/strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/pathsetting"
	"github.com/hyperdapr/dapr/pkg/resource/secretsfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// SecretFile is the file of a secret store.
type SecretFile struct {
	// Path is absolute. The file may not exist.
	Path string
	// Optional says that the store opens without the file.
	Optional bool
}

// HasSecrets reports whether the file exists and is more than the empty object of a new project.
func (f SecretFile) HasSecrets() bool {
	content, err := textfile.Read(f.Path)
	return err == nil && strings.Join(strings.Fields(string(content)), "") != "{}"
}

// ReadSecretFiles returns the content of the SecretFiles that exist. It rejects a file that its store could not read.
func (p *Project) ReadSecretFiles() (map[string][]byte, error) {
	files := make(map[string][]byte)
	for key, file := range p.SecretFiles {
		content, err := textfile.Read(file.Path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, err
		case !json.Valid(content):
			_, mistake := secretsfile.Read(secretsfile.Settings{SecretsFile: file.Path}) // it says where
			return nil, cmp.Or(mistake, fmt.Errorf("%s is not JSON: write an object with the secrets, or {}", file.Path))
		default:
			files[key] = content
		}
	}
	return files, nil
}

func fileKeyOf(store string) string { return store + ".json" }

// mountSecrets lets a secret store read its file from the Secret that each sidecar mounts. Relative paths start in dir.
func (r *resources) mountSecrets(c *resource.Component, dir string) {
	key := fileKeyOf(c.Name())
	file := SecretFile{
		Path:     pathsetting.Base{Home: r.options.Machine.Home, Dir: dir}.SecretsFile(c.Literal("secretsFile")),
		Optional: kitstrings.IsTruthy(c.Literal("optional")),
	}
	replaceSetting(c, "secretsFile", path.Join(projectchart.SecretsDir, key))
	first, isKnown := r.SecretFiles[key]
	if !isKnown || file.HasSecrets() && !first.HasSecrets() {
		r.SecretFiles[key] = file
		return
	}
	own, _ := textfile.Read(file.Path) // only a file with secrets counts
	other, _ := textfile.Read(first.Path)
	if file.HasSecrets() && !bytes.Equal(own, other) {
		r.refuse("%s: the apps read the Component %s from different files, %s and %s, but a deployed store has one: give them one file, or a store each",
			c.Source, c.Name(), first.Path, file.Path)
	}
}

// checkLocalSecrets names the settings that get an address of this machine from a local secret store.
func (r *resources) checkLocalSecrets(one resource.Resource) {
	pairs, name := references(one)
	store := r.find(resource.KindComponent, name)
	file, isLocal := r.SecretFiles[fileKeyOf(name)]
	if store == nil || !isLocal {
		return
	}
	// A file that cannot be read is reported when it is uploaded.
	secrets, _ := secretsfile.Read(secretsfile.Settings{
		SecretsFile:     file.Path,
		NestedSeparator: store.component().Literal("nestedSeparator"),
		MultiValued:     kitstrings.IsTruthy(store.component().Literal("multiValued")),
	})
	for _, pair := range pairs {
		if isSecret(pair) && slices.ContainsFunc(slices.Collect(maps.Values(secrets[pair.SecretKeyRef.Name])), namesThisMachine) {
			r.warn("%s: %s of the %s %s comes from the secret %s, which names this machine in %s. The deployed secret needs the server's address",
				one.Head().Source, pair.Name, one.Head().Kind, one.Head().Name(), pair.SecretKeyRef.Name, file.Path)
		}
	}
}

// isSecret reports whether a field gets its value from a secret store.
func isSecret(pair resource.NameValuePair) bool {
	return pair.SecretKeyRef != nil && pair.Value == nil && pair.EnvRef == ""
}
