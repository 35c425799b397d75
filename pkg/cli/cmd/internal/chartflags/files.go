package chartflags

import (
	"bytes"
	"fmt"
	"maps"

	"helm.sh/helm/v4/pkg/chart/v2/loader"

	"github.com/hyperdapr/dapr/pkg/cli/helm"
	"github.com/hyperdapr/dapr/pkg/textfile"
)

// ReadFiles returns the values of the files of --values. A later file overrides an earlier one.
func ReadFiles(paths []string) (helm.Values, error) {
	all := helm.Values{}
	for _, path := range paths {
		text, err := textfile.Read(path)
		if err != nil {
			return nil, fmt.Errorf("--values %s: %w", path, textfile.Cause(err))
		}
		values, err := loader.LoadValues(bytes.NewReader(text))
		if err != nil {
			return nil, fmt.Errorf("--values %s: %w", path, err)
		}
		Merge(all, values)
	}
	return all, nil
}

// Merge copies overrides into v. As in Helm, maps are merged, and all other values are replaced.
func Merge(v, overrides helm.Values) {
	maps.Copy(v, loader.MergeMaps(v, overrides.Clone()))
}
