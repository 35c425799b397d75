package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/environment"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// followEnvironment checks the flags beside -e, and chooses the registry. A typed one becomes the environment's. One
// from a variable or from the configuration file counts only for an environment that has none.
func (opts *options) followEnvironment(cmd *cobra.Command) error {
	e := opts.Environment
	switch {
	case e == nil:
		return nil
	case opts.flags.UploadSecrets:
		return cmdutil.FlagErrorf(`the secrets of this machine never go to an environment: leave out --upload-secrets, and store each with "dapr secrets set -e %s NAME"`, e.Name)
	case opts.exportDir != "" && cmd.Flags().Changed(cmdutil.NewClusterFlagName):
		return cmdutil.FlagErrorf("--export changes no cluster: leave out --new-cluster")
	}
	isNewRegistry := cmdutil.Typed(cmd.Flag("image-registry")) && opts.builder.Registry != e.Registry
	isFirstRegistry := e.Registry == "" && opts.builder.Registry != ""
	if isNewRegistry || isFirstRegistry {
		e.Registry = opts.builder.Registry
		e.Insecure = opts.builder.Insecure
	}
	if cmdutil.Typed(cmd.Flag("insecure")) {
		e.Insecure = opts.builder.Insecure
	}
	return opts.useRegistryOf(e)
}

func (opts *options) useRegistryOf(e *environment.Environment) (err error) {
	opts.builder.Insecure = e.Insecure
	opts.builder.Registry = e.Registry
	if e.Registry == "" {
		return nil
	}
	if opts.builder.Registry, err = cmdutil.Registry(e.Registry); err != nil {
		return fmt.Errorf("%s: registry: %s", e.File(), err.Error()) // The mistake is not in the flags.
	}
	return nil
}

// valuesOf returns the values in the file of an environment, which may be nil.
func valuesOf(e *environment.Environment) []projectchart.Document {
	if e == nil || e.Values == nil {
		return nil
	}
	return []projectchart.Document{{Path: e.File(), Node: e.Values, OfEnvironment: true}}
}

// Obstacles returns what would keep "dapr deploy" from deploying to an environment, as far as that needs no cluster. Each
// is one line with its fix. It changes nothing, and does not install the runtime.
func Obstacles(ctx context.Context, f *cmdutil.Factory, e *environment.Environment) []string {
	own := *f
	own.Environment = e
	opts := &options{target: target{Factory: &own, runFile: e.RunFile, namespace: e.Namespace, timeout: 1}, onlyChecks: true}
	in, err := opts.readInputs(ctx)
	if err == nil {
		_, err = plan.Draft(ctx, opts.factsOf(in))
	}
	return linesOf(cmp.Or(opts.useRegistryOf(e), err))
}

func linesOf(err error) []string {
	if refusal, isRefusal := errors.AsType[*plan.RefusalError](err); isRefusal {
		return refusal.Obstacles
	}
	if values, isAboutValues := errors.AsType[*helm.ValuesError](err); isAboutValues {
		return values.Problems
	}
	if err != nil {
		return []string{err.Error()}
	}
	return nil
}
