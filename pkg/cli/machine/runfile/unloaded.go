package runfile

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// unusedResources warns of the common resources paths, and the .dapr/resources of apps, that no app loads. Their author
// has probably expected an app's own paths to add to them.
func (r *reader) unusedResources(file string, common []string, all []App) {
	settled := make(map[string]bool)
	for _, app := range all {
		for _, path := range app.ResourcesPaths {
			settled[path] = true
		}
	}
	check := func(field, path string) {
		if !settled[path] && len(all) > 0 {
			settled[path] = true
			r.warn(file, field, "no app loads the resources in %s, because an app's own resources replace them: add the directory to the resourcesPaths of the apps that need it", path)
		}
	}
	for _, path := range common {
		check("common", path)
	}
	for i, app := range all {
		if path := filepath.Join(app.Dir, layout.FolderName, "resources"); app.Dir != "" && exists(path) {
			check(fmt.Sprintf("apps[%d]", i), path)
		}
	}
}

// unloadedResources warns of the resources that no app loads, in the directory of the run file with the absolute path, and
// in its subdirectories with the usual names. Each directory gets one warning, which names its first such file.
func (r *reader) unloadedResources(file, path string, common []string, all []App) {
	loaded := slices.Clone(common) // unusedResources has warned of those that no app loads
	for _, app := range all {
		loaded = append(loaded, app.ResourcesPaths...)
		loaded = append(loaded, app.Config)
	}
	slices.Sort(loaded)
	loaded = slices.Compact(loaded)
	base := filepath.Dir(path)
	others := otherRunFiles(path)
	isUsed := func(name string) bool {
		usedByOthers := name != "." && bytes.Contains(others, []byte(name))
		return usedByOthers || containsFile(loaded, filepath.Join(base, name))
	}
	for _, dir := range []string{".", "resources", "components"} {
		if isUsed(dir) {
			continue
		}
		files, _, _ := yamlfile.List(filepath.Join(base, dir)) // it need not exist
		for _, found := range files {
			name := filepath.Join(dir, filepath.Base(found))
			if advice := adviceFor(found, dir); advice != "" && !isUsed(name) {
				r.warn(file, "", "no app loads %s: %s", filepath.ToSlash(name), advice)
				break
			}
		}
	}
}

// adviceFor says how apps load the resources of a file in dir. It returns "" if the file has none for this machine.
func adviceFor(path, dir string) (advice string) {
	text, _ := textfile.Read(path) // The file may belong to another program, and so may its mistakes.
	found, _ := resource.Parse(path, text)
	for _, r := range found {
		_, isConfiguration := r.(*resource.Configuration)
		namespace := r.Head().Metadata.Namespace
		switch {
		case namespace != "" && namespace != Namespace: // it is for a cluster
		case isConfiguration:
			advice = "name it in configFilePath, below common"
		case dir == ".":
			return "move it to a directory that resourcesPaths names"
		default:
			return fmt.Sprintf(`write "resourcesPaths: [%s, ~/.dapr/components]" below common, or add %s to the paths that are there`, dir, dir)
		}
	}
	return advice
}

// otherRunFiles returns the texts of the run files beside the given one.
func otherRunFiles(path string) (texts []byte) {
	files, _, _ := yamlfile.List(filepath.Dir(path)) // the directory has just been read
	for _, other := range files {
		if text, _ := textfile.Read(other); other != path && bytes.Contains(text, []byte("appDirPath")) {
			texts = append(texts, text...)
		}
	}
	return texts
}

// containsFile reports whether one of the paths leads to the same file or directory as path.
func containsFile(paths []string, path string) bool {
	wanted, err := os.Stat(path)
	return err == nil && slices.ContainsFunc(paths, func(other string) bool {
		info, err := os.Stat(other)
		return err == nil && os.SameFile(info, wanted)
	})
}
