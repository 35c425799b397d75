package export

import (
	"fmt"
	"io/fs"

	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/cli/helm"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/projectchart"
)

const valuesHeader = "# Written by \"dapr deploy --export\". Put your own values into another file, so that the next export can replace this one.\n"

// Chart returns the project's chart, whose defaults are replaced by the given values.
func Chart(values helm.Values) (Files, error) {
	files := Files{".helmignore": {Content: []byte(recordName + "\n")}}
	err := fs.WalkDir(projectchart.Files(), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := fs.ReadFile(projectchart.Files(), path)
		files[path] = File{Content: content}
		return err
	})
	if err != nil {
		return nil, err
	}
	text, err := yaml.Marshal(values)
	if err != nil {
		return nil, fmt.Errorf("write the values: %w", err)
	}
	files["values.yaml"] = File{Content: append([]byte(valuesHeader), text...)}
	return files, nil
}
