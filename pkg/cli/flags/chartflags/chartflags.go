// Package chartflags turns the flags that init, upgrade, migrate and deploy share into values of a Helm chart.
package chartflags

import (
	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
)

// Apply applies --image-registry, which may be "", and then each --set.
func Apply(v helm.Values, registry string, set []string) error {
	if registry != "" {
		checked, err := cmdutil.Registry(registry)
		if err != nil {
			return err
		}
		v.Put(checked, "global", "registry")
	}
	for _, expression := range set {
		if err := v.Set(expression); err != nil {
			return cmdutil.FlagErrorf("--set: %w", err)
		}
	}
	return nil
}
