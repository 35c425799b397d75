package resource_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// "dapr test" gives the sidecars their resources in this form.
func TestTheJSONOfAResourceIsTheSameResource(t *testing.T) {
	all, err := resource.LoadFolders([]string{"testdata"}, resource.Filter{AllApps: true})
	require.NoError(t, err)
	require.NotEmpty(t, all)
	for _, r := range all {
		if r.Head().Kind == resource.KindConfiguration {
			continue
		}
		text, err := json.Marshal(r)
		require.NoError(t, err)
		again, err := resource.Parse("copy.yaml", text)
		require.NoError(t, err, "%s", text)
		require.Len(t, again, 1)
		again[0].Head().Source, again[0].Head().Warnings = r.Head().Source, r.Head().Warnings
		require.EqualExportedValues(t, r, again[0])
	}
}
