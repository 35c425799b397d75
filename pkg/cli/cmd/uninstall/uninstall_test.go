package uninstall

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/environment"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
)

func TestResourcesAreSavedBeforeTheirDeletion(t *testing.T) {
	component := &unstructured.Unstructured{Object: map[string]any{"apiVersion": "dapr.io/v1alpha1", "kind": "Component"}}
	component.SetNamespace("shop")
	component.SetName("orders")
	now := func() time.Time { return time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC) }
	const file = "dapr-resources-20260102-030405.yaml"
	for name, tt := range map[string]struct {
		yes, terminal  bool
		response, want string
	}{
		"--yes":                {yes: true},
		"agreed":               {terminal: true, response: "y\n"},
		"refused":              {terminal: true, response: "\n", want: "nothing was deleted"},
		"nobody can be asked":  {response: "y\n", want: "nothing was deleted: confirm the deletion of these resources with --yes, or keep them by leaving out --all"},
		"the input has no end": {terminal: true, response: "no", want: "nothing was deleted"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			streams, in, out, _ := iostreams.Test()
			streams.SetTTY(tt.terminal, false, false)
			_, _ = in.Write([]byte(tt.response))
			f := cmdutil.NewFactory(nil, streams)
			f.Now = now
			opts := &uninstallOptions{Factory: f, yes: tt.yes}
			err := opts.saveObjects([]*unstructured.Unstructured{component})
			require.Contains(t, out.String(), "  Component shop/orders\n")
			if tt.want != "" {
				require.EqualError(t, err, tt.want)
				require.NoFileExists(t, file)
				return
			}
			require.NoError(t, err)
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			require.Contains(t, string(text), "name: orders\n  namespace: shop\n")
		})
	}
}

func TestAnEnvironmentDoesNotTakeTheControlPlaneWithIt(t *testing.T) {
	streams, _, _, _ := iostreams.Test()
	opts := &uninstallOptions{Factory: cmdutil.NewFactory(nil, streams)}
	require.NoError(t, opts.confirmBeyondEnvironment())
	opts.Environment = &environment.Environment{Name: "staging"}
	require.ErrorContains(t, opts.confirmBeyondEnvironment(), "dapr undeploy -e staging")
	opts.yes = true
	require.NoError(t, opts.confirmBeyondEnvironment())
}
