package chartflags

import (
	"bytes"
	"fmt"
	"maps"

	"helm.sh/helm/v4/pkg/chart/v2/loader"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// ReadFiles returns the values of the files of --values for the control plane's chart. A later file overrides an earlier one.
func ReadFiles(paths []string) (helm.Values, error) {
	all := helm.Values{}
	for _, path := range paths {
		documents, err := readDocuments(path)
		if err != nil {
			return nil, err
		}
		for _, document := range documents {
			values, err := loader.LoadValues(bytes.NewReader(document.Text))
			if err != nil {
				return nil, fmt.Errorf("--values %s: %w", path, err)
			}
			Merge(all, values)
		}
	}
	return all, nil
}

// ReadOverrides returns the values for a project's chart: those of the first documents, of the files of --values, and then
// of each --set.
func ReadOverrides(paths, set []string, first ...projectchart.Document) (projectchart.Overrides, error) {
	all := first
	for _, path := range paths {
		documents, err := readDocuments(path)
		if err != nil {
			return projectchart.Overrides{}, err
		}
		for _, document := range documents {
			all = append(all, projectchart.Document{Path: path, Node: document.Node})
		}
	}
	return projectchart.ReadOverrides(all, set)
}

// readDocuments returns the documents of a file, or its first mistake. A repeated key is one, because the values below
// the first would vanish.
func readDocuments(path string) ([]yamlfile.Document, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("--values %s: %w", path, textfile.Cause(err))
	}
	documents := yamlfile.Documents(text)
	for _, document := range documents {
		if document.Err != nil {
			return nil, fmt.Errorf("--values %s: %w", path, document.Err)
		}
		if len(document.Warnings) > 0 {
			repeated := document.Warnings[0]
			return nil, fmt.Errorf("--values %s: line %d: %s %s", path, repeated.Line, repeated.Field, repeated.Message)
		}
	}
	return documents, nil
}

// Merge copies overrides into v. As in Helm, maps are merged, and all other values are replaced.
func Merge(v, overrides helm.Values) {
	maps.Copy(v, loader.MergeMaps(v, overrides.Clone()))
}
