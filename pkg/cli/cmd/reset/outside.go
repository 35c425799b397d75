package reset

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/protocol/localbroker"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/pathsetting"
	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// withData are the categories of components in which apps store data.
var withData = []string{"state", "pubsub", "binarystore", "search", "vector"}

// outsideComponents returns the sorted names of the apps' components whose data a reset does not reach.
func outsideComponents(l layout.Layout, file *runfile.File) (names []string) {
	var dirs []string
	for _, app := range file.Apps {
		dirs = append(dirs, app.ResourcesPaths...)
		if len(app.ResourcesPaths) == 0 {
			dirs = append(dirs, l.Components())
		}
	}
	slices.Sort(dirs)
	for _, dir := range slices.Compact(dirs) {
		paths, _, _ := yamlfile.List(dir) // "dapr run" and "dapr lint" report the files that cannot be read.
		for _, path := range paths {
			text, _ := textfile.Read(path)
			found, _ := resource.Parse(path, text)
			for _, c := range resource.Select[*resource.Component](found) {
				if isOutside(c, file.ProjectDir) {
					names = append(names, c.Name())
				}
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func isOutside(c *resource.Component, projectDir string) bool {
	category, driver, _ := strings.Cut(strings.ToLower(c.Spec.Type), ".")
	if !slices.Contains(withData, category) || driver == "in-memory" {
		return false
	}
	var onLocalBroker, namespaced bool
	for _, setting := range c.Spec.Metadata {
		onLocalBroker = onLocalBroker || setting.EnvRef == localbroker.URLVariable // The parser turns local://broker into that.
		if setting.Value == nil {
			continue
		}
		value := string(*setting.Value)
		namespaced = namespaced || strings.Contains(value, "{namespace}")
		for _, path := range pathsetting.In(c.Spec.Type, setting.Name, value) {
			if !filepath.IsAbs(path.Name) {
				path.Name = filepath.Join(projectDir, path.Name)
			}
			if rest, err := filepath.Rel(runfile.DataDir(projectDir), path.Name); err == nil && filepath.IsLocal(rest) {
				return false
			}
		}
	}
	return !onLocalBroker || !namespaced
}
