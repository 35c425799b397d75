package testworld

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/testapi"
)

func TestSearchAndVectorStoresGetFiles(t *testing.T) {
	r, folder := new(resources), t.TempDir()
	for _, c := range [][2]string{{"a", "search.meilisearch"}, {"b", "search.in-memory"}, {"a", "search.sqlite"}, {"c", "vector.postgresql"}} {
		one := &resource.Component{Spec: resource.ComponentSpec{Type: c[1], Metadata: []resource.NameValuePair{setting("host", "production")}}}
		one.Metadata.Name = c[0]
		require.True(t, isReplaceable(one))
		r.replaced = append(r.replaced, one)
	}
	require.NoError(t, r.replace(folder, nil))
	for i, file := range []string{"search0.db", "search1.db", "search0.db", "vector2.db"} {
		require.Equal(t, file[:len("search")]+".sqlite", r.replaced[i].Spec.Type)
		want := []resource.NameValuePair{setting("connectionString", filepath.Join(folder, file)), setting(testapi.DisposableSetting, "true")}
		require.Equal(t, want, r.replaced[i].Spec.Metadata)
	}
}
