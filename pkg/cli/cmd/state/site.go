package state

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/backup/appstate"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/machine/project"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/system/environ"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

// transferOptions are the flags of export and import.
type transferOptions struct {
	*options

	path   string
	stores []string
	force  bool
	live   bool // only an export has it
	// importing has the flags that only an import has.
	importing appstate.ImportOptions
	yes       bool

	// These flags describe a self-hosted app.
	runFile, config, scheduler string
	resourcesPaths             []string
	localRedis                 bool
	// machine is nil for an app in a cluster.
	machine *appstate.Machine
}

const schedulerFlag = "scheduler-host-address"

func (opts *transferOptions) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	// The first two replace the flags of "dapr state", whose defaults need a running app.
	flags.StringVarP(&opts.appID, "app-id", "a", "", "ID of the app (required)")
	flags.StringSliceVarP(&opts.stores, "store", "s", nil, "Name of a state store of the source; repeatable (default: all)")
	flags.BoolVar(&opts.force, "force", false, "Continue although something could change the state meanwhile")
	flags.StringVar(&opts.runFile, "run-file", "", "Run file that has the app's resources, Configuration and variables, or its directory")
	spelling.PathsVar(flags, &opts.resourcesPaths, "resources-path", "Directory with the app's components; repeatable (default: as in the run file, or ~/.dapr/components)")
	flags.StringVarP(&opts.config, "config", "c", "", "File with the app's Configuration (default: as in the run file, or ~/.dapr/config.yaml)")
	flags.StringVar(&opts.scheduler, schedulerFlag, "", "Addresses of the app's scheduler, if that is not the built-in one")
	flags.BoolVar(&opts.localRedis, "local-redis", true, "Start the embedded Redis if a component expects Redis on this machine and nothing listens there")
	cmdutil.CommandLineOnly(flags, "store") // DAPR_STORE would leave stores out of a backup
	cmdutil.CommandLineOnly(flags, "force")
}

// site returns the place of the app that the flags choose, and the options for a transfer there.
func (opts *transferOptions) site(cmd *cobra.Command) (site appstate.Site, o appstate.Options, err error) {
	o = appstate.Options{
		AppID: opts.appID, Namespace: opts.namespace, Stores: opts.stores, Force: opts.force,
		Progress: new(appstate.Progress), Warn: opts.printer(cmdutil.Warning),
	}
	if o.AppID == "" {
		return nil, o, cmdutil.FlagErrorf("--app-id is required, because the app need not run during the %s", cmd.Name())
	}
	if opts.Kubernetes {
		for _, name := range []string{"run-file", "resources-path", "config", schedulerFlag, "local-redis"} {
			if cmdutil.Typed(cmd.Flag(name)) {
				return nil, o, cmdutil.FlagErrorf("--%s is for a self-hosted app: leave it out with --kubernetes", name)
			}
		}
		site, err = opts.clusterSite(cmd.Context())
		return site, o, err
	}
	run, err := opts.runOptions(cmd.Context())
	if err != nil {
		return nil, o, err
	}
	if namespace := cmdutil.MachineNamespace(cmd); namespace.Only {
		run.Env = withNamespace(run.Env, namespace.Name)
	}
	if opts.machine, err = appstate.NewMachine(cmd.Context(), run, o.Warn); err != nil {
		return nil, o, err
	}
	o.Namespace = opts.machine.Namespace()
	return opts.machine, o, nil
}

// withNamespace sets NAMESPACE only if the namespace differs. With "keyPrefix: namespace", a sidecar without the
// variable has other keys than one with NAMESPACE=default.
func withNamespace(env []string, namespace string) []string {
	if namespace == cmp.Or(environ.Get(env, "NAMESPACE"), "default") {
		return env
	}
	return append(env, "NAMESPACE="+namespace)
}

// runOptions returns the options with which "dapr run" starts the app. A flag wins over the run file, so that one
// file can describe both the source and the target.
func (opts *transferOptions) runOptions(ctx context.Context) (runner.RunOptions, error) {
	run, err := opts.fromRunFile()
	if err != nil {
		return run, err
	}
	if len(opts.resourcesPaths) > 0 {
		run.ResourcesPaths = nil
	}
	// The sidecar of a run file works in the app's directory, but the flags are relative to this one.
	for _, path := range opts.resourcesPaths {
		if path, err = filepath.Abs(path); err != nil {
			return run, err
		}
		run.ResourcesPaths = append(run.ResourcesPaths, path)
	}
	if opts.config != "" {
		if run.Config, err = filepath.Abs(opts.config); err != nil {
			return run, err
		}
	}
	if opts.scheduler != "" {
		run.SchedulerHostAddress, run.NoScheduler = opts.scheduler, false
	}
	run.NoLocalRedis = !opts.localRedis
	run.Env = slices.Concat(opts.Env, run.Env)
	if run.Layout, err = opts.Layout(); err != nil {
		return run, err
	}
	executable, err := opts.Executable()
	if err != nil {
		return run, err
	}
	run.Watchdog = []string{executable, cmdutil.WatchdogCommand}
	run.Daprd, err = opts.Daprd(ctx, run.Layout, opts.printer(cmdutil.Info))
	return run, err
}

func (opts *transferOptions) fromRunFile() (runner.RunOptions, error) {
	plain := runner.RunOptions{AppID: opts.appID}
	switch {
	case opts.runFile == "-":
		return plain, cmdutil.FlagErrorf("--run-file must be a file or a directory")
	case opts.runFile != "":
		return opts.readRunFile(opts.runFile)
	case len(opts.resourcesPaths) > 0:
		return plain, nil
	}
	// The default store is probably the wrong one then, but a file that the user has not named must not choose a database.
	if run, err := opts.readRunFile("."); err == nil && len(run.ResourcesPaths) > 0 {
		return plain, cmdutil.FlagErrorf(`the run file in this directory gives the app %s its own resources: add "--run-file .", or choose others with --resources-path`, run.AppID)
	}
	return plain, nil
}

func (opts *transferOptions) readRunFile(path string) (runner.RunOptions, error) {
	file, err := opts.RunFile(path).Read(func(*runfile.App) error { return nil })
	if err != nil {
		return runner.RunOptions{}, err
	}
	var ids []string
	for _, app := range file.Apps {
		if app.AppID != opts.appID {
			ids = append(ids, app.AppID)
			continue
		}
		if file.ProjectDir == "" {
			return app.RunOptions, nil
		}
		l, err := opts.Layout()
		if err != nil {
			return app.RunOptions, err
		}
		p, err := project.Open(l, file.ProjectDir, file.Name)
		app.Env = append(app.Env, p.Variable())
		return app.RunOptions, err
	}
	return runner.RunOptions{}, fmt.Errorf("the run file has no app %q; it has %s", opts.appID, strings.Join(ids, ", "))
}

// printer returns a function that prints status lines to standard error, because standard output may have the export.
func (opts *transferOptions) printer(status cmdutil.Status) func(format string, args ...any) {
	return func(format string, args ...any) { opts.Status.Linef(opts.IOStreams.ErrOut, status, format, args...) }
}
