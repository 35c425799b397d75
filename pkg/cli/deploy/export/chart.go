package export

import (
	"bytes"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

const (
	valuesHeader = "# Written by \"dapr deploy --export\". Put your own values into another file, so that the next export can replace this one.\n"
	versionLine  = "version: 0.0.0"
)

// Chart returns the project's chart, whose defaults are replaced by the given values.
func Chart(values projectchart.Values) (Files, error) {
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
	all, err := values.TreeWithDefaults()
	if err != nil {
		return nil, err
	}
	text, err := yaml.Marshal(all)
	if err != nil {
		return nil, fmt.Errorf("write the values: %w", err)
	}
	files["values.yaml"] = File{Content: append([]byte(valuesHeader), text...)}
	setVersion(files)
	return files, nil
}

// setVersion adds a checksum of the chart to its version, because Flux takes a chart again only when that changes.
func setVersion(files Files) {
	var list []byte
	for _, path := range slices.Sorted(maps.Keys(files)) {
		list = fmt.Appendf(list, "%s %s\n", checksum(files[path].Content), path)
	}
	versioned := fmt.Appendf(nil, "%s+%.12s", versionLine, checksum(list))
	files["Chart.yaml"] = File{Content: bytes.Replace(files["Chart.yaml"].Content, []byte(versionLine), versioned, 1)}
}
