package mapping

import (
	"io/fs"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

const (
	// localDir has the data and the logs of "dapr run", and the secrets of a Compose export.
	localDir = ".dapr"
	// exportRecord is in the directory of each export.
	exportRecord = ".dapr-export.json"
)

// dumpEndings are those that the manual gives to the files of "dapr state export" and "dapr scheduler export".
var dumpEndings = []string{".state", ".backup"}

// private is a file that no image may have. Its paths are absolute, and have no links.
type private struct {
	path string
	// dir is a directory above the file of which an image needs nothing, or "".
	dir string
}

// privateFiles returns those that the run file and the command name.
func (p *Project) privateFiles(file *runfile.File) (found []private) {
	paths := slices.Concat(file.EnvFiles, p.options.ValueFiles)
	for _, secrets := range p.SecretFiles {
		paths = append(paths, secrets.Path)
	}
	var resources []string
	for _, app := range p.apps {
		for _, dir := range app.ResourcesPaths {
			files, _, _ := yamlfile.List(dir) // loading the resources reports an error
			resources = append(resources, files...)
		}
		resources = append(resources, app.Config)
	}
	slices.Sort(resources)
	withSecret := slices.DeleteFunc(slices.Compact(resources), func(path string) bool { return !hasInlineSecret(path) })
	for _, path := range slices.Concat(paths, withSecret) {
		if layout.Exists(path) {
			found = append(found, private{path: resolved(path)})
		}
	}
	return slices.Concat(found, p.privateInExport(len(withSecret) > 0), p.privateOfEnvironments(file.Path))
}

// privateInExport returns the files that an export is about to write. It has the resources as they are written.
func (p *Project) privateInExport(hasInlineSecrets bool) (found []private) {
	if p.options.ExportDir == "" {
		return nil
	}
	var names []string
	if p.options.Target == Compose {
		names = []string{".env", localDir + "/secrets.json", localDir + "/app.env"}
	}
	if hasInlineSecrets {
		names = append(names, "values.yaml", "resources/component.yaml")
	}
	dir := resolved(p.options.ExportDir)
	for _, name := range names {
		found = append(found, private{path: filepath.Join(dir, name), dir: dir})
	}
	return found
}

// resolved returns a path without its links, which a build does not follow. Its end need not exist.
func resolved(path string) string {
	if actual, err := filepath.EvalSymlinks(path); err == nil {
		return actual
	}
	if path == filepath.Dir(path) {
		return path
	}
	return filepath.Join(resolved(filepath.Dir(path)), filepath.Base(path))
}

// filesIn returns the private files below a directory of which an image needs nothing.
func filesIn(dir string, isPrivate func(path string) bool) (found []private) {
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error { // a build cannot read more than we can
		if err == nil && !entry.IsDir() && isPrivate(path) {
			found = append(found, private{path: path, dir: dir})
		}
		return nil
	})
	return found
}

func isResourceFile(path string) bool { return yamlfile.HasEnding(filepath.Base(path)) }

// hasInlineSecret reports whether a YAML file has a setting such as {name: redisPassword, value: …}, or a value with a
// credential in it, such as a connection string.
func hasInlineSecret(path string) bool {
	if !isResourceFile(path) {
		return false
	}
	text, _ := textfile.Read(path) // loading the resources reports an error
	return slices.ContainsFunc(yamlfile.Documents(text), func(d yamlfile.Document) bool { return d.Node != nil && hasSecretSetting(d.Node) })
}

func hasSecretSetting(node *yaml.Node) bool {
	var setting struct{ Name, Value string }
	if node.Kind == yaml.MappingNode && node.Decode(&setting) == nil && setting.Value != "" {
		secrets := secrettext.InSettings(map[string]string{setting.Name: setting.Value}, nil)
		return secrets.Hide(setting.Value) != setting.Value
	}
	return slices.ContainsFunc(node.Content, hasSecretSetting)
}
