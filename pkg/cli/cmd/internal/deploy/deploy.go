package deploy

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/go-logr/logr"
	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmd/image"
	"github.com/hyperdapr/dapr/pkg/cli/cmd/internal/chartflags"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/helm"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/appimage"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/podcheck"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/release"
	"github.com/hyperdapr/dapr/pkg/cli/internal/monitoring/commandline"
	"github.com/hyperdapr/dapr/pkg/cli/internal/monitoring/source"
	"github.com/hyperdapr/dapr/pkg/cli/runfile"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
	"github.com/hyperdapr/dapr/pkg/nearest"
	"github.com/hyperdapr/dapr/pkg/printable"
)

type options struct {
	target

	builder    appimage.Builder
	files, set []string

	uploadSecrets, storeLogins bool
	skipCheck, dryRun          bool
	exportDir, format          string
}

// NewCmdDeploy returns the command "dapr deploy".
func NewCmdDeploy(f *cmdutil.Factory) *cobra.Command {
	opts := &options{target: target{Factory: f}}
	cmd := &cobra.Command{
		Use:   "deploy",
		Short: "Build a project, and install or upgrade it in a cluster",
		Long: `Build the apps of a run file with docker or podman, push their images, and install them as
one Helm release. The release and its namespace have the project's name. The SQLite stores
and the local broker become a PostgreSQL and a Redis with volumes. If the cluster has no
control plane, the command offers to install it.

Before an upgrade, it replays the unfinished workflows, and those of the last minute, in a
pod with the new image. It refuses code that would break them. If a new pod crashes, it
shows its last lines and rolls back, unless the old code would break the workflows that
have started meanwhile. After an interruption, run it again. "dapr undeploy" removes the
release.

As with Helm, give --values and --set each time. With --export, the command only writes
files, and needs neither a cluster nor a container engine.`,
		Example: `  dapr deploy -f shop --image-registry registry.example.com/team

  # Run three pods of one app, and first see what would change
  dapr deploy -f shop --set apps.orders.replicas=3 --dry-run

  # Write a chart for Argo CD or Flux, and a project for Compose
  dapr deploy -f shop --export chart
  dapr deploy -f shop --export compose --format compose`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := opts.check(cmd); err != nil {
				return err
			}
			// Kubernetes' library would log an error for each response that the end of a wait interrupts.
			return opts.run(logr.NewContext(cmd.Context(), logr.Discard()))
		},
	}
	opts.define(cmd)
	flags := cmd.Flags()
	flags.StringVar(&opts.builder.Registry, "image-registry", "", "Registry with path that gets the images (default: that of the last deployment)")
	flags.BoolVar(&opts.builder.Insecure, "insecure", false, "Connect to the registry without TLS")
	cmdutil.EnumVar(cmd, &opts.builder.Engine, "container-runtime", "", "", "Program that builds the images (default: the first that responds)", appimage.Engines()...)
	flags.StringArrayVar(&opts.files, "values", nil, "YAML file with values for the project's chart (repeatable)")
	flags.StringArrayVar(&opts.set, "set", nil, "Value for the project's chart, as name=value (repeatable)")
	flags.BoolVar(&opts.uploadSecrets, "upload-secrets", false, "Copy the files of local secret stores and the variables of envFile into the cluster, or into a Compose export")
	flags.BoolVar(&opts.storeLogins, "store-login", true, "Offer to store your login to a private registry in the cluster, for the nodes")
	flags.BoolVar(&opts.skipCheck, "skip-check", false, "Do not replay the unfinished workflows before an upgrade")
	flags.BoolVar(&opts.dryRun, "dry-run", false, "Build the images, and only show what would change")
	flags.StringVar(&opts.exportDir, "export", "", "Write the project to this directory, instead of deploying it")
	cmdutil.EnumVar(cmd, &opts.format, "format", "", "helm", "With --export: what to write", "helm", "compose")
	for _, name := range []string{"values", "set", "upload-secrets", "skip-check", "dry-run", "export", "format"} {
		cmdutil.CommandLineOnly(flags, name)
	}
	return cmd
}

func (opts *options) check(cmd *cobra.Command) (err error) {
	given := cmd.Flags().Changed
	switch {
	case given("export") && opts.exportDir == "": // an unset variable must not lead to a deployment
		return cmdutil.FlagErrorf("--export needs the name of a directory")
	case given("format") && !given("export"):
		return cmdutil.FlagErrorf("--format needs --export")
	case given("export") && opts.dryRun:
		return cmdutil.FlagErrorf("--export changes no cluster: leave out --dry-run")
	case given("export") && opts.format == "helm" && opts.uploadSecrets:
		return cmdutil.FlagErrorf("an exported chart has no secrets: leave out --upload-secrets")
	}
	if opts.builder.Registry != "" {
		opts.builder.Registry, err = cmdutil.Registry(opts.builder.Registry)
	}
	return err
}

func (opts *options) run(ctx context.Context) error {
	project, err := opts.readProject(ctx)
	if err != nil {
		return err
	}
	values, overrides, err := opts.values(project)
	if err != nil {
		return err
	}
	if opts.exportDir != "" {
		return opts.export(ctx, project, values)
	}
	r, err := opts.open(ctx, project.Name, "Deploying")
	if err != nil {
		return err
	}
	opts.builder.Env = opts.Env
	d := &release.Deployment{
		Release: r, Project: project, Values: values, Overrides: overrides, Builder: &opts.builder, Out: opts.IOStreams.Out,
		Checker:       podcheck.Checker{Factory: opts.Factory, Cluster: r.Cluster, Namespace: r.Namespace, Timeout: r.Timeout},
		UploadSecrets: opts.uploadSecrets, StoreLogins: opts.storeLogins, SkipCheck: opts.skipCheck,
		PushRuntime: func(ctx context.Context, registry string) error {
			return image.Push(ctx, opts.Factory, registry, opts.builder.Insecure)
		},
	}
	if opts.dryRun {
		return opts.showChanges(ctx, d)
	}
	changed, err := d.Run(ctx)
	if err != nil {
		return err
	}
	if changed {
		opts.Status.Success("Deployed %s", project.Name)
	} else {
		opts.Status.Success("%s is up to date, and its pods are ready", project.Name)
	}
	opts.printCommands(project, r)
	return nil
}

func (opts *options) showChanges(ctx context.Context, d *release.Deployment) error {
	changed, err := d.DryRun(ctx)
	switch {
	case err != nil:
		return err
	case changed:
		opts.Status.Info("This was a dry run, which has changed nothing and replayed no workflow")
	default:
		opts.Status.Info("The release would not change")
	}
	return nil
}

func (opts *options) readProject(ctx context.Context) (*mapping.Project, error) {
	file, err := opts.readRunFile()
	if file != nil {
		for _, w := range file.Warnings {
			opts.Status.Warning("%s", w)
		}
	}
	if err != nil {
		return nil, err
	}
	var machine mapping.Machine
	machine.Home, _ = opts.Env.Home()
	if slices.ContainsFunc(file.Apps, func(app runfile.App) bool { return len(app.ResourcesPaths) == 0 }) {
		if machine.DefaultResources, err = opts.defaultResources(ctx); err != nil {
			return nil, err
		}
	}
	project, err := mapping.Of(file, machine)
	if err != nil {
		return nil, err
	}
	for _, warning := range project.Warnings {
		opts.Status.Warning("%s", warning)
	}
	return project, nil
}

// defaultResources returns the directory that "dapr run" gives to an app without resourcesPaths, or "".
func (opts *options) defaultResources(ctx context.Context) (string, error) {
	l, err := opts.Layout()
	if err != nil {
		return "", err
	}
	if _, err := opts.Daprd(ctx, l, opts.Status.Info); err != nil || !layout.Exists(l.Components()) { // it may install the defaults
		return "", err
	}
	return l.Components(), nil
}

// values returns those of the project, overridden by --values and then by --set. overrides has only the latter two.
func (opts *options) values(project *mapping.Project) (values, overrides helm.Values, err error) {
	if values, err = project.Values.Tree(); err != nil {
		return nil, nil, err
	}
	if overrides, err = chartflags.ReadFiles(opts.files); err != nil {
		return nil, nil, err
	}
	chartflags.Merge(values, overrides)
	for _, tree := range []helm.Values{values, overrides} { // A --set can change one item of a list in values.
		if err := chartflags.Apply(tree, "", opts.set); err != nil {
			return nil, nil, err
		}
	}
	known := slices.Sorted(maps.Keys(project.Values.Apps))
	apps, _ := values["apps"].(map[string]any) // the chart's schema reports another type
	for id := range apps {
		if !slices.Contains(known, id) {
			return nil, nil, cmdutil.FlagErrorf("the values name the app %q, but the run file has only %s%s", id, strings.Join(known, ", "), nearest.Hint(id, known))
		}
	}
	return values, overrides, nil
}

// printCommands suggests how to call the apps that listen, and how to see them.
func (opts *options) printCommands(project *mapping.Project, r *release.Release) {
	where := source.Source{Cluster: r.Cluster, Namespace: r.Namespace}
	where.Flags = commandline.Arguments("", nil, "--context", opts.KubeContext, "--kubeconfig", opts.Kubeconfig)
	line := func(args ...string) printable.Lines {
		return printable.Lines("\n    " + commandline.For(where, args...))
	}
	var calls printable.Lines
	for _, id := range slices.Sorted(maps.Keys(project.Values.Apps)) {
		if project.Values.Apps[id].Port != 0 {
			calls += line("invoke", "-a", id, "-m", "METHOD")
		}
	}
	if calls != "" {
		opts.Status.Info("To call an app:%s", calls)
	}
	opts.Status.Info("To see the apps and their workflows:%s", line("dashboard"))
}
