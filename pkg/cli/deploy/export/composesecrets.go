package export

import (
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// inEnvFile escapes a value between double quotes.
var inEnvFile = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "\n", `\n`, "\r", `\r`)

func envFile(appID string) string { return privateDir + "/" + strings.ToLower(appID) + ".env" }

func secretFile(key string) string { return privateDir + "/" + key }

// addSecrets copies the local secrets over those that the export has. As in a cluster, that never deletes a key.
func (t *translator) addSecrets() {
	if !t.UploadSecrets {
		return
	}
	for key, local := range t.LocalSecrets {
		stored, _ := t.secret(secretFile(key))
		content, replaced, err := plan.MergeSecrets(stored, local)
		if err != nil {
			t.refuse("%s cannot be added to %s: %v", t.Project.SecretFiles[key].Path, filepath.Join(t.Dir, secretFile(key)), err)
		}
		t.nameReplaced(secretFile(key), replaced)
		t.files[secretFile(key)] = File{Content: content, Shared: true}
	}
	for appID, local := range t.Project.SecretEnv {
		_, variables, err := readVariables(filepath.Join(t.Dir, envFile(appID)))
		if !errors.Is(err, fs.ErrNotExist) {
			t.check(err)
		}
		t.nameReplaced(envFile(appID), slices.DeleteFunc(slices.Sorted(maps.Keys(local)), func(name string) bool {
			stored, isStored := variables[name]
			return !isStored || stored == local[name]
		}))
		maps.Copy(variables, local)
		var text []byte
		for _, name := range slices.Sorted(maps.Keys(variables)) {
			text = fmt.Appendf(text, "%s=\"%s\"\n", name, inEnvFile.Replace(variables[name]))
		}
		t.files[envFile(appID)] = File{Content: text, Private: true, Shared: true}
	}
}

// nameReplaced only warns, because an export is on the machine that has the local secrets, and follows their rotation.
func (t *translator) nameReplaced(file string, names []string) {
	if len(names) > 0 {
		t.warn("The upload replaces %s in %s with the local values", strings.Join(names, ", "), file)
	}
}

// secret returns a file of secrets that this export or an earlier one has, or that the user has put there.
func (t *translator) secret(path string) (content []byte, exists bool) {
	if file, isWritten := t.files[path]; isWritten {
		return file.Content, true
	}
	content, err := textfile.Read(filepath.Join(t.Dir, path))
	if !errors.Is(err, fs.ErrNotExist) {
		t.check(err)
	}
	return content, err == nil
}

// setEnvFile gives a service the variables of an app's envFile. Compose replaces its container when they change.
func (t *translator) setEnvFile(service tree, appID string) {
	if _, exists := t.secret(envFile(appID)); exists {
		service["env_file"] = envFile(appID)
	} else if len(t.Project.SecretEnv[appID]) > 0 {
		t.warn("The app %s does not get the variables of its envFile: add --upload-secrets", appID)
	}
}

// secretMounts returns a sidecar's volumes with the files of the local secret stores.
func (t *translator) secretMounts() (volumes []string) {
	for _, key := range slices.Sorted(maps.Keys(t.Project.SecretFiles)) {
		local := t.Project.SecretFiles[key]
		if _, exists := t.secret(secretFile(key)); exists {
			volumes = append(volumes, literal(fmt.Sprintf("./%s:%s/%s:ro", secretFile(key), projectchart.SecretsDir, key)))
		} else if !local.Optional || local.HasSecrets() {
			t.warn("The apps do not get the secrets of %s: add --upload-secrets, or write %s and export again", local.Path, secretFile(key))
		}
	}
	return volumes
}

// secretsRevision changes with the mounted files, because a container keeps the file that it has started with. It is ""
// without any. It goes into Git, so it has a secret key: a plain checksum would let anyone test guesses of a secret.
func (t *translator) secretsRevision() (revision string) {
	mac := hmac.New(sha256.New, []byte(t.env.value(TokenVariable)))
	for _, key := range slices.Sorted(maps.Keys(t.Project.SecretFiles)) {
		if content, exists := t.secret(secretFile(key)); exists {
			mac.Write(content)
			revision = fmt.Sprintf("%.6x", mac.Sum(nil))
		}
	}
	return revision
}
