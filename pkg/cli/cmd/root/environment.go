package root

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/environment"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi/addressed"
)

// ownNamespace lists the commands whose --namespace is not that of the apps. An environment gives them only its cluster.
var ownNamespace = []string{
	"annotate", "init", "inject", "migrate", "mtls", "uninstall", "upgrade", "version",
	"scheduler export", "scheduler import", "scheduler recover", // They cover all namespaces.
}

// addEnvironmentFlag defines -e for each command that can act on a cluster.
func addEnvironmentFlag(cmd *cobra.Command, f *cmdutil.Factory) {
	for _, sub := range cmd.Commands() {
		addEnvironmentFlag(sub, f)
	}
	if cmd.Flag("kubernetes") == nil && cmd.Flag("context") == nil {
		return
	}
	flags := cmd.Flags()
	shorthand := "e"
	if flags.ShorthandLookup(shorthand) != nil {
		shorthand = ""
	}
	usage := "Use the cluster and the namespace of this environment of the project"
	switch {
	case cmd.Name() == "lint":
		usage = "Check only this environment of the project (default: all)"
	case hasOwnNamespace(wordsOf(cmd)):
		usage = "Use the cluster of this environment of the project"
	}
	flags.StringP(cmdutil.EnvironmentFlag, shorthand, "", usage)
	cmdutil.CommandLineOnly(flags, cmdutil.EnvironmentFlag) // A forgotten variable must not lead to production.
	cmd.Flag(cmdutil.EnvironmentFlag).Hidden = isPromote(cmd)
	complete := func(cmd *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		path, err := f.RunFile(runFileOf(cmd, args)).AbsolutePath()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return environment.Names(path), cobra.ShellCompDirectiveNoFileComp
	}
	_ = cmd.RegisterFlagCompletionFunc(cmdutil.EnvironmentFlag, complete) // It fails only for an undefined flag.
}

// runFileOf returns the run file that a command names, or else the nearest one, or "".
func runFileOf(cmd *cobra.Command, args []string) string {
	dir := cmp.Or(flagText(cmd, "project"), ".")
	if cmd.Name() == "lint" && len(args) > 0 {
		dir = args[0]
	}
	return cmp.Or(flagText(cmd, "run-file"), runfile.Nearest(dir))
}

// loadEnvironment reads an environment of the project that a command means. It need not exist.
func loadEnvironment(cmd *cobra.Command, args []string, f *cmdutil.Factory, name string) (*environment.Environment, error) {
	path := runFileOf(cmd, args)
	if path == "" {
		return nil, cmdutil.FlagErrorf("an environment belongs to a project, but there is no %s in this directory or above: change to the project's directory", runfile.Name)
	}
	file, err := f.RunFile(path).Read(nil)
	if file == nil { // A mistake in its apps must not keep anybody from what is deployed.
		return nil, err
	}
	project, err := mapping.Name(file)
	if err != nil {
		return nil, err
	}
	return environment.Load(file.Path, project, name)
}

// openEnvironment implements Factory.OpenEnvironment.
func openEnvironment(ctx context.Context, cmd *cobra.Command, args []string, f *cmdutil.Factory, name string) (*environment.Environment, error) {
	e, err := loadEnvironment(cmd, args, f, name)
	if err != nil {
		return nil, err
	}
	if err := e.CheckKnown(); err != nil {
		return nil, cmdutil.FlagErrorf("%w", err)
	}
	options := f.ClusterOptions()
	options.Context = "" // One context cannot be that of two environments.
	return e, e.Connect(ctx, options)
}

// followEnvironment makes a command act on the environment of -e, as if -k, the context and --namespace were typed.
func followEnvironment(cmd *cobra.Command, args []string, f *cmdutil.Factory) error {
	if err := checkBesideEnvironment(cmd); err != nil {
		return err
	}
	e, err := loadEnvironment(cmd, args, f, flagText(cmd, cmdutil.EnvironmentFlag))
	if _, isWrongUse := errors.AsType[*cmdutil.FlagError](err); isWrongUse {
		return err
	} else if err != nil {
		return &cmdutil.ExitError{Code: exitFailure, Err: err}
	}
	if err := e.CheckKnown(); err != nil && !meansNewEnvironment(cmd, e) {
		if isPromote(cmd) {
			return cmdutil.FlagErrorf("%w. So would this command with --context", err)
		}
		return cmdutil.FlagErrorf("%w", err)
	}
	if err := takeNamespace(cmd, e); err != nil {
		return cmdutil.FlagErrorf("%w", err)
	}
	if !isTyped(cmd, "context") {
		f.KubeContext = ""
	}
	if cmd.Flag("kubernetes") != nil {
		cmdutil.SetAsTyped(cmd, "kubernetes", "true")
	}
	f.Kubernetes = true
	f.Environment = e
	f.Cluster = clusterOf(cmd, f, e)
	return nil
}

// checkBesideEnvironment refuses the typed flags that contradict -e. Variables and the configuration file are meant for
// other commands, so -e wins over them.
func checkBesideEnvironment(cmd *cobra.Command) error {
	switch {
	case flagText(cmd, cmdutil.EnvironmentFlag) == "": // An unset variable must not lead to the current cluster.
		return cmdutil.FlagErrorf("--environment needs the name of an environment")
	case isTyped(cmd, addressed.Flag):
		return cmdutil.FlagErrorf("--sidecars and --environment are both given: choose one")
	case isTyped(cmd, "kubernetes") && flagText(cmd, "kubernetes") == "false":
		return cmdutil.FlagErrorf("an environment is in a cluster: leave out --kubernetes=false")
	}
	return nil
}

// meansNewEnvironment reports whether an unknown name is to become an environment, and is no typo of an existing one.
func meansNewEnvironment(cmd *cobra.Command, e *environment.Environment) bool {
	deploys := cmd.Name() == "deploy" && !isTyped(cmd, "export") || isPromote(cmd) || slices.Equal(wordsOf(cmd), []string{"restore"})
	if !deploys {
		return setsFirstSecret(cmd)
	}
	return isTyped(cmd, "context") || isTyped(cmd, "image-registry") || len(environment.Names(e.RunFile)) == 0
}

// isPromote reports whether the command is the one whose second argument stands for -e.
func isPromote(cmd *cobra.Command) bool { return slices.Equal(wordsOf(cmd), []string{"promote"}) }

// setsFirstSecret reports whether a secret may give an environment its cluster, because an app may need it to start.
func setsFirstSecret(cmd *cobra.Command) bool {
	return isSetSecret(cmd) && isTyped(cmd, "context")
}

func isSetSecret(cmd *cobra.Command) bool {
	return slices.Equal(wordsOf(cmd), []string{"secrets", "set"})
}

// takeNamespace sets --namespace, if that is the one of the apps.
func takeNamespace(cmd *cobra.Command, e *environment.Environment) error {
	flag := cmd.Flag("namespace")
	if flag == nil || hasOwnNamespace(wordsOf(cmd)) || isOn(cmd, "all-namespaces") {
		return nil
	}
	if cmdutil.Typed(flag) {
		return e.ChooseNamespace(flag.Value.String())
	}
	cmdutil.SetAsTyped(cmd, flag.Name, e.Namespace)
	return nil
}

// clusterOf returns Factory.Cluster for an environment. It connects on first use, because some commands need no cluster.
func clusterOf(cmd *cobra.Command, f *cmdutil.Factory, e *environment.Environment) func() (*kubernetes.Client, error) {
	connect := e.Connect
	deploys := cmd.Flag(cmdutil.NewClusterFlagName) != nil && !isSetSecret(cmd)
	canBind := deploys || setsFirstSecret(cmd)
	getsFirstCluster := canBind && !e.HasCluster()
	if isOn(cmd, cmdutil.NewClusterFlagName) || getsFirstCluster {
		connect = e.Bind
	}
	var mu sync.Mutex
	return func() (*kubernetes.Client, error) {
		mu.Lock()
		defer mu.Unlock()
		if e.Cluster != nil {
			return e.Cluster, nil
		}
		if err := connect(cmd.Context(), f.ClusterOptions()); err != nil {
			return nil, err
		}
		where := f.ClusterSource(e.Cluster, e.Namespace)
		f.Status.SetRewrite(func(message string) string { return inEnvironment(where, message) })
		return e.Cluster, nil
	}
}

func isTyped(cmd *cobra.Command, name string) bool {
	flag := cmd.Flags().Lookup(name)
	return flag != nil && cmdutil.Typed(flag)
}

func isOn(cmd *cobra.Command, name string) bool {
	return isTyped(cmd, name) && flagText(cmd, name) == "true"
}
