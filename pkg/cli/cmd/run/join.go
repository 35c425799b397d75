package run

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/hyperdapr/dapr/pkg/cli/client/joinpods"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/machine/join"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// joinOptions are the flags of "dapr run --join".
type joinOptions struct {
	on                       bool
	session, take, namespace string
	serviceAccount           string
	newApp                   bool
	// config is the name of a Configuration in the cluster.
	config string
}

const takeAll = "all"

func addJoinFlags(cmd *cobra.Command, o *joinOptions) {
	flags := cmd.Flags()
	flags.BoolVar(&o.on, "join", false, "Run the app on this machine, with its sidecars in a Kubernetes cluster")
	flags.StringVar(&o.session, "session", "", "With --join: name of the session (default: your user name)")
	cmdutil.EnumVar(cmd, &o.take, "take", "", "marked", "With --join: which calls and events come to this machine", "marked", takeAll)
	flags.StringVarP(&o.namespace, "namespace", "n", "", "Namespace in the cluster (default: with -k, \"default\"; with --join, that of the kubeconfig's context)")
	flags.StringVar(&o.serviceAccount, "service-account", "", "With --join: service account for the sidecar of an app that is not deployed; it determines the cloud identity")
	flags.BoolVar(&o.newApp, "new-app", false, "With --join: create a sidecar for the app ID although a similar one is deployed, or the ID exists in another namespace")
	for _, name := range []string{"join", "take", "new-app"} { // a forgotten variable must not take over a cluster's traffic
		cmdutil.CommandLineOnly(flags, name)
	}
}

// isJoinFlag reports whether a flag belongs to --join. Of these, only --namespace also works with --kubernetes.
func isJoinFlag(name string) bool {
	return slices.Contains([]string{"join", "session", "take", "namespace", "service-account", "new-app"}, name)
}

// pointlessWithJoin returns why a flag does not apply with --join, or "".
func pointlessWithJoin(name string) string {
	switch name {
	case "resources-path", "components-path", "local-redis":
		return "the app uses the components of the cluster"
	case "placement-host-address", "scheduler-host-address":
		return "the app uses the services of the cluster"
	case "dapr-listen-addresses", "allowed-origins", "unix-domain-socket":
		return "the Dapr API acts in the cluster, so it has only ports for the programs of this machine"
	}
	if isSidecarFlag(name) || slices.Contains([]string{"dapr-internal-grpc-port", "metrics-port", "profile-port", "log-level"}, name) {
		return "the sidecar runs in the cluster, with the settings of its pod"
	}
	return ""
}

// checkJoin rejects flags that conflict with --join, or that require it. Values from the environment and the
// configuration file are meant for other runs too, so they are ignored.
func (opts *runOptions) checkJoin(cmd *cobra.Command) (err error) {
	if opts.join.on && cmdutil.Typed(cmd.Flag("config")) && opts.runFile == "" {
		opts.join.config = opts.run.Config
	}
	isFile := strings.ContainsAny(opts.join.config, `/\`) || slices.Contains([]string{".yaml", ".yml"}, filepath.Ext(opts.join.config))
	if opts.inBackground { // the first process has checked them, and passes on all values as flags
		if isFile {
			opts.join.config = ""
		}
		return nil
	}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		switch reason := pointlessWithJoin(f.Name); {
		case err != nil || !cmdutil.Typed(f) || f.Name == "join":
		case opts.join.on && reason != "":
			err = cmdutil.FlagErrorf("--%s does not work with --join: %s", f.Name, reason)
		case !opts.join.on && f.Name == "namespace":
			if !opts.kubernetes {
				err = cmdutil.FlagErrorf("--namespace needs --kubernetes or --join")
			}
		case !opts.join.on && isJoinFlag(f.Name):
			err = cmdutil.FlagErrorf("--%s needs --join", f.Name)
		}
	})
	switch {
	case err != nil || !opts.join.on:
		return err
	case isFile:
		return cmdutil.FlagErrorf("with --join, --config is the name of a Configuration in the cluster, not a file")
	case opts.runFile == "" && opts.run.AppID == "":
		return cmdutil.FlagErrorf("--join needs --app-id, the id of the app in the cluster")
	}
	return nil
}

// hello returns the message that identifies the joining user. account is the user's name on this machine.
func (o joinOptions) hello(account, host string) (joinapi.Hello, error) {
	h := joinapi.Hello{Name: cmp.Or(o.session, joinapi.NameFor(account)), User: account, Host: host, TakeAll: o.take == takeAll}
	if h.Name == "" {
		return h, cmdutil.FlagErrorf("your user name %q cannot be the name of a session: choose one with --session", account)
	}
	if err := joinapi.CheckName(h.Name); err != nil {
		return h, cmdutil.FlagErrorf("--session: %w", err)
	}
	return h, nil
}

// joinRun runs an app on this machine, with the sidecars of a cluster.
func joinRun(ctx context.Context, opts *runOptions) error {
	hello, err := opts.join.hello(join.User(opts.Env.Get))
	if err != nil {
		return err
	}
	o, err := opts.joinedApp()
	if err != nil {
		return err
	}
	client, err := opts.Cluster()
	if err != nil {
		return err
	}
	if o.AppProtocol = cmp.Or(strings.ToLower(o.AppProtocol), "http"); o.AppSSL && (o.AppProtocol == "http" || o.AppProtocol == "grpc") {
		o.AppProtocol += "s"
	}
	protocol := ""
	if o.AppPort > 0 || o.FreeAppPort {
		protocol = o.AppProtocol
	}
	target := joinpods.New(client, joinpods.Options{
		Namespace: opts.join.namespace, AppID: o.AppID, AppProtocol: protocol, Config: opts.join.config, NewApp: opts.join.newApp,
		ServiceAccount: opts.join.serviceAccount, APIToken: environ.Get(o.Env, "DAPR_API_TOKEN"), Notify: func(text string) { opts.Status.Info("%s", text) },
	})
	return exit(runner.RunJoined(context.WithoutCancel(ctx), o, opts.singleStreams(), join.Options{Target: target, Hello: hello}))
}

// joinedApp returns the app that joins the cluster. The flags or the run file describe it.
func (opts *runOptions) joinedApp() (o runner.RunOptions, err error) {
	o = opts.run
	if opts.runFile != "" {
		file, err := opts.readRunFile(nil)
		if err != nil {
			return o, err
		}
		if len(file.Apps) > 1 {
			return o, cmdutil.FlagErrorf("--join runs one app: name it, as in \"dapr run --join -f %s %s\"", opts.runFile, file.Apps[0].AppID)
		}
		o = file.Apps[0].RunOptions
		o.Inherit(opts.Env)
	}
	if o.Layout, err = opts.Layout(); err != nil {
		return o, err
	}
	executable, err := opts.Executable()
	o.Watchdog = []string{executable, cmdutil.WatchdogCommand}
	return o, err
}
