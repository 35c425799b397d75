package install

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
)

// .NET Aspire renames the default components by replacing text, and parses them strictly: it knows only these
// fields, and each setting must have a value.
func TestAspireCanReadTheDefaultComponents(t *testing.T) {
	l := newLayout(t)
	_, err := Init(t.Context(), l, testSource(t, "1.0.0"), InitOptions{})
	require.NoError(t, err)
	for _, name := range []string{"pubsub", "statestore"} {
		text, err := os.ReadFile(filepath.Join(l.Components(), name+".yaml"))
		require.NoError(t, err)
		var component struct {
			APIVersion string `yaml:"apiVersion"`
			Kind       string
			Metadata   struct{ Name, Namespace string }
			Spec       struct {
				Type, Version string
				Metadata      []struct{ Name, Value string }
			}
		}
		decoder := yaml.NewDecoder(strings.NewReader(strings.ReplaceAll(string(text), "name: "+name, "name: mine")))
		decoder.KnownFields(true)
		require.NoError(t, decoder.Decode(&component), name)
		require.Equal(t, "mine", component.Metadata.Name)
		require.NotEmpty(t, component.Spec.Metadata, name)
		for _, setting := range component.Spec.Metadata {
			require.NotEmpty(t, setting.Value, setting.Name)
		}
	}
}
