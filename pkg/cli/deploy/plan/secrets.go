package plan

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// Secret is one of the Secrets beside a release.
type Secret struct {
	Data map[string][]byte
}

// planSecrets decides which Secrets are written, and refuses a release that would lack one.
func (p *planner) planSecrets() {
	p.Uploads = make(map[string]map[string][]byte)
	p.planPasswords()
	for name, data := range p.ChangedSecrets {
		if !maps.EqualFunc(data, p.Cluster.Secrets[name].Data, bytes.Equal) {
			p.Uploads[name] = maps.Clone(data)
		}
	}
	if p.Values.Environment != "" {
		p.nameMissingSecrets()
	} else {
		p.planLocalSecrets()
	}
	p.planRevisionsOfSecrets()
}

// planLocalSecrets uploads this machine's secrets, or says that the cluster lacks them.
func (p *planner) planLocalSecrets() {
	p.planFiles()
	for _, appID := range slices.Sorted(maps.Keys(p.Project.SecretEnv)) {
		p.planVariables(appID)
	}
}

// planPasswords refuses to make a new password for a server that runs, because it takes its password only at its start.
func (p *planner) planPasswords() {
	name := projectchart.PasswordsSecret(p.Project.Name)
	stored, exists := p.Cluster.Secrets[name]
	hasServer := slices.ContainsFunc(p.Cluster.Installed, func(o *unstructured.Unstructured) bool { return o.GetKind() == "StatefulSet" })
	if hasServer && !exists {
		p.refuse(`the Secret %s with the servers' passwords is gone: restore it, or run "dapr undeploy", which keeps the data, and deploy again with new passwords`, name)
	}
	for _, key := range p.Values.PasswordKeys() {
		if len(stored.Data[key]) == 0 {
			p.NewPasswords = append(p.NewPasswords, key)
		}
	}
}

func (p *planner) planFiles() {
	name := projectchart.FilesSecret(p.Project.Name)
	for _, key := range slices.Sorted(maps.Keys(p.Project.SecretFiles)) {
		file := p.Project.SecretFiles[key]
		local, isLocal := p.LocalSecrets[key]
		stored, isStored := p.Cluster.Secrets[name].Data[key]
		fix := fmt.Sprintf("add --upload-secrets, or put the cluster's own file into the Secret %s, as the key %s", name, key)
		switch {
		case isLocal && p.UploadSecrets:
			merged, replaced, err := MergeSecrets(stored, local)
			if err != nil {
				p.refuse("%s cannot be added to the key %s of the Secret %s: %v", file.Path, key, name, err)
				continue
			}
			p.checkReplaced(name, replaced)
			p.upload(name, key, merged)
		case isStored:
		case !file.Optional:
			p.refuse("the cluster lacks the secrets of %s, without which the sidecars do not start: %s", file.Path, fix)
		case isLocal && strings.Join(strings.Fields(string(local)), "") != "{}":
			p.warn("The apps do not get the secrets of %s: %s", file.Path, fix)
		}
	}
}

func (p *planner) planVariables(appID string) {
	name := projectchart.EnvSecret(p.Project.Name, appID)
	variables := p.Project.SecretEnv[appID]
	var missing, replaced []string
	for _, variable := range slices.Sorted(maps.Keys(variables)) {
		stored, isStored := p.Cluster.Secrets[name].Data[variable]
		if !isStored {
			missing = append(missing, variable)
		} else if string(stored) != variables[variable] {
			replaced = append(replaced, variable)
		}
	}
	if !p.UploadSecrets {
		missing = slices.DeleteFunc(missing, func(variable string) bool { return p.secretWith(appID, variable) != "" })
		if len(missing) > 0 {
			p.warn("The app %s does not get %s from its envFile: add --upload-secrets, or put the cluster's own values into the Secret %s", appID, strings.Join(missing, ", "), name)
		}
		return
	}
	p.checkReplaced(name, replaced)
	for _, variable := range slices.Concat(missing, replaced) {
		p.upload(name, variable, []byte(variables[variable]))
	}
}

// secretWith names the Secret from which an app gets a variable after the upload, or returns "" if none has it.
func (p *planner) secretWith(appID, variable string) string {
	own := *cmp.Or(p.Values.App(appID).EnvSecret, new(""))
	for _, name := range []string{own, projectchart.EnvSecret(p.Project.Name, appID)} {
		if _, exists := p.secretData(name)[variable]; exists {
			return name
		}
	}
	return ""
}

// planSidecarSecrets lets a sidecar take each variable from the same Secret as its app, because its container would not
// start with a key that is missing.
func (p *planner) planSidecarSecrets(appID string, app *projectchart.App) {
	for _, variable := range slices.Sorted(maps.Keys(app.SidecarSecrets)) {
		if name := p.secretWith(appID, variable); name != "" {
			app.SidecarSecrets[variable] = name
			continue
		}
		// Another deployment follows --no-start, whereas an app without replicas can be scaled up at any time.
		if !p.NoStart && slices.Contains(p.Project.SidecarNeeds[appID], variable) {
			fix := "put it into the Secret " + app.SidecarSecrets[variable]
			if _, isInFile := p.Project.SecretEnv[appID][variable]; p.Values.Environment != "" {
				fix = "set it with " + p.setCommand(variable, "", appID)
			} else if isInFile {
				fix = "add --upload-secrets, or " + fix
			}
			p.refuse("the sidecar of %s reads the variable %s, which the cluster lacks: %s", appID, variable, fix)
		}
		delete(app.SidecarSecrets, variable)
	}
}

// checkReplaced keeps the key for development from replacing that for production.
func (p *planner) checkReplaced(secret string, names []string) {
	if len(names) > 0 && !p.OverwriteSecrets {
		p.refuse("the upload would replace %s in the Secret %s with this machine's values: leave out --upload-secrets, or add --overwrite-secrets",
			strings.Join(names, ", "), secret)
	}
}

// upload sets one key of a Secret, and keeps the others.
func (p *planner) upload(name, key string, value []byte) {
	stored := p.Cluster.Secrets[name].Data
	if old, isStored := stored[key]; isStored && bytes.Equal(old, value) {
		return
	}
	if p.Uploads[name] == nil {
		p.Uploads[name] = make(map[string][]byte)
		maps.Copy(p.Uploads[name], stored)
	}
	p.Uploads[name][key] = value
}

// MergeSecrets adds the JSON file of a local secret store to a stored one, which may be empty, and deletes no key.
// replaced has the sorted names of the secrets that get another value. If nothing changes, merged is stored.
func MergeSecrets(stored, local []byte) (merged []byte, replaced []string, err error) {
	if len(stored) == 0 {
		return local, nil, nil
	}
	all, err := decodeSecrets(stored)
	if err != nil {
		return nil, nil, fmt.Errorf("the former file %w", err)
	}
	added, err := decodeSecrets(local)
	if err != nil {
		return nil, nil, fmt.Errorf("the new file %w", err)
	}
	replaced, hasChanged := mergeTree(all, added, "")
	if !hasChanged {
		return stored, nil, nil
	}
	merged, err = json.Marshal(all)
	return merged, replaced, err
}

var errNoObject = errors.New("is not a JSON object")

func decodeSecrets(text []byte) (tree map[string]any, err error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&tree) != nil || tree == nil {
		return nil, errNoObject // The decoder's error may quote a secret.
	}
	return tree, nil
}

func mergeTree(all, added map[string]any, prefix string) (replaced []string, hasChanged bool) {
	for _, name := range slices.Sorted(maps.Keys(added)) {
		old, exists := all[name]
		oldTree, wasTree := old.(map[string]any)
		tree, isTree := added[name].(map[string]any)
		switch {
		case wasTree && isTree:
			inner, innerChanged := mergeTree(oldTree, tree, prefix+name+":")
			replaced = append(replaced, inner...)
			hasChanged = hasChanged || innerChanged
		case exists && reflect.DeepEqual(old, added[name]):
		default:
			if exists {
				replaced = append(replaced, prefix+name)
			}
			all[name] = added[name]
			hasChanged = true
		}
	}
	return replaced, hasChanged
}
