package testworld

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/resource"
)

func TestStoresOfFilesTextAndVectorsAreIsolated(t *testing.T) {
	own := t.TempDir()
	types := map[string]string{"files": "binarystore.aws.s3", "Files": "binarystore.localstorage", "text": "search.meilisearch", "near": "vector.sqlite", "real": "vector.sqlite"}
	text := ""
	for name, typ := range types {
		text += fmt.Sprintf("---\napiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: %s}\nspec:\n  type: %s\n"+
			"  metadata: [{name: connectionString, value: mine}, {name: rootPath, value: mine}, {name: maxSize, value: 1Mi}]\n", name, typ)
	}
	require.NoError(t, os.WriteFile(filepath.Join(own, "stores.yaml"), []byte(text), 0o600))
	apps := []runner.RunOptions{{AppID: "a", ResourcesPaths: []string{own}}, {AppID: "b", ResourcesPaths: []string{own}}}
	r, err := loadResources(t.Context(), apps, []string{"real"}, t.Errorf)
	require.NoError(t, err)
	directory := t.TempDir()
	require.NoError(t, r.replace(directory, nil))

	want := map[string][]string{
		"Files": {"binarystore.localstorage", "maxSize=1Mi", "rootPath=" + filepath.Join(directory, "binarystore0"), "daprTestDisposable=true"},
		"files": {"binarystore.localstorage", "maxSize=1Mi", "rootPath=" + filepath.Join(directory, "binarystore1"), "daprTestDisposable=true"},
		"near":  {"vector.sqlite", "connectionString=" + filepath.Join(directory, "vector2"), "daprTestDisposable=true"},
		"text":  {"search.sqlite", "connectionString=" + filepath.Join(directory, "search3"), "daprTestDisposable=true"},
		"real":  {"vector.sqlite", "connectionString=mine", "rootPath=mine", "maxSize=1Mi"},
	}
	for _, app := range apps {
		got := make(map[string][]string)
		for _, c := range resource.Select[*resource.Component](r.byApp[app.AppID]) {
			got[c.Name()] = []string{c.Spec.Type}
			for _, p := range c.Spec.Metadata {
				got[c.Name()] = append(got[c.Name()], p.Name+"="+string(*p.Value))
			}
		}
		require.Equal(t, want, got, app.AppID)
	}
}
