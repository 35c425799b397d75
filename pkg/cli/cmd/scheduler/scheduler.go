// Package scheduler implements "dapr scheduler".
package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/cli/client/tenant"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi/addressed"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

type options struct {
	*cmdutil.Factory

	namespace string
	adminPort uint16

	namespaceGiven func() bool
	// jobs is set in "dapr jobs", whose output no script for Dapr's CLI reads.
	jobs bool
	// throughSidecars is set by use, for a user who may not reach the scheduler.
	throughSidecars bool
}

// NewCmdScheduler returns the command "dapr scheduler" with its subcommands.
func NewCmdScheduler(f *cmdutil.Factory) *cobra.Command {
	opts := &options{Factory: f}
	cmd := &cobra.Command{
		Use:     "scheduler",
		Aliases: []string{"sched"},
		Short:   "List, delete, export and import jobs and reminders; recover the scheduler",
		Long: `List, delete, export and import the jobs and reminders that the scheduler keeps, on this
machine or in a cluster. Their apps need not run. They have these names:

  app/APP/JOB                       a job of an app
  actor/TYPE/ID/REMINDER            a reminder of an actor
  event/APP/PUBSUB/TOPIC/KEY        a delayed event
  workflow/APP/INSTANCE/REMINDER    a timer or an event of a workflow
  activity/APP/ID                   an activity of a workflow

On this machine, the commands use the built-in scheduler. For apps that run with
--scheduler-host-address, add --admin-port on the machine of one of its replicas.

In a cluster, you need permission to forward ports to the pods of the scheduler. Without
that permission, the subcommands list, get, delete and delete-all call the sidecars of
your namespace instead, and see only the jobs and reminders of running apps. The default
namespace is then that of the kubeconfig's context.`,
		Example: `  dapr scheduler list
  dapr scheduler delete app/shop/cleanup
  dapr scheduler export --kubernetes --output-file jobs.backup`,
		Args: cmdutil.NoSuchCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	opts.complete(cmd, newCmdList(opts), newCmdGet(opts), newCmdDelete(opts), newCmdDeleteAll(opts), newCmdExport(opts), newCmdImport(opts), newCmdRecover(opts))
	return cmd
}

// NewCmdJobs returns the command "dapr jobs". It lists, and has the subcommands of "dapr scheduler" for daily work.
func NewCmdJobs(f *cmdutil.Factory) *cobra.Command {
	opts := &options{Factory: f, jobs: true}
	cmd := newCmdList(opts)
	cmd.Use, cmd.Short, cmd.Args = "jobs", "List, show and delete jobs and reminders", cmdutil.NoSuchCommand
	cmd.Long += `

"dapr scheduler --help" explains the names, and the permissions that you need in a
cluster. That command also exports and imports.`
	cmd.Example = strings.ReplaceAll(cmd.Example, "dapr scheduler list", "dapr jobs")
	cmdutil.ClusterFlags(cmd, f)
	opts.complete(cmd, newCmdGet(opts), newCmdDelete(opts), newCmdDeleteAll(opts))
	for _, sub := range cmd.Commands() {
		sub.Example = strings.ReplaceAll(sub.Example, "dapr scheduler", "dapr jobs")
	}
	return cmd
}

// complete adds the flags that choose the scheduler, and the subcommands.
func (opts *options) complete(cmd *cobra.Command, subcommands ...*cobra.Command) {
	flags := cmd.PersistentFlags()
	cmdutil.KubernetesFlag(flags, opts.Factory, "Use the scheduler of the current Kubernetes cluster")
	flags.StringVarP(&opts.namespace, "namespace", "n", "default", "Namespace of the apps")
	cmdutil.SchedulerFlag(flags, opts.Factory)
	flags.Uint16Var(&opts.adminPort, "admin-port", 0, `Admin port of your own "controlplane scheduler" on this machine, usually 50007 (default: use the built-in scheduler)`)
	cmdutil.CommandLineOnly(flags, "admin-port")
	opts.namespaceGiven = func() bool { return flags.Changed("namespace") }
	for _, sub := range subcommands {
		cmdutil.ClusterFlags(sub, opts.Factory)
		cmd.AddCommand(sub)
	}
}

// use calls do with the scheduler that the flags choose. It may change the default namespace before that.
func (opts *options) use(ctx context.Context, do func(schedules.Scheduler) error) error {
	return opts.useOr(ctx, opts.namespace, do, func() error { return opts.useSidecars(ctx, do) })
}

// useDirectly is use for what no sidecar can do, such as "an export".
func (opts *options) useDirectly(ctx context.Context, what string, do func(schedules.Scheduler) error) error {
	return opts.useOr(ctx, "", do, func() error {
		return fmt.Errorf("%s needs permission to list pods and to create pods/portforward in the namespace %s, because it covers all namespaces; "+
			"ask the cluster's administrator", what, cmp.Or(opts.SchedulerNamespace, "of the scheduler (--scheduler-namespace)"))
	})
}

// useOr calls forbidden in place of do if the user may not reach the scheduler. apps is the namespace that the command is
// about, or "" for all.
func (opts *options) useOr(ctx context.Context, apps string, do func(schedules.Scheduler) error, forbidden func() error) error {
	if err := cmdutil.CheckNamespace(opts.namespace); err != nil {
		return err
	}
	connect := opts.onMachine
	switch {
	case opts.adminPort != 0 && opts.Kubernetes:
		return cmdutil.FlagErrorf("--admin-port is for a scheduler on this machine, and does not work with --kubernetes")
	case opts.adminPort != 0:
		connect = opts.atAdminPort
	case opts.Kubernetes:
		connect = func(ctx context.Context) (*grpc.ClientConn, func(), error) { return opts.inCluster(ctx, apps) }
	}
	conn, stop, err := connect(ctx)
	if tenant.Forbidden(err) {
		return forbidden()
	}
	if err != nil {
		return err
	}
	defer stop()
	return do(schedules.New(conn).WithWarnings(func(text string) { opts.Status.Line(opts.IOStreams.ErrOut, cmdutil.Warning, text) }))
}

func (opts *options) useSidecars(ctx context.Context, do func(schedules.Scheduler) error) error {
	cluster, err := opts.Cluster()
	if err != nil {
		return err
	}
	if opts.throughSidecars = true; !opts.namespaceGiven() {
		opts.namespace = cluster.Namespace()
	}
	s, err := tenant.Scheduler(ctx, cluster, opts.namespace, opts.Env.Get("DAPR_API_TOKEN"), func(err error) {
		opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Warning, "Left out: %v", err)
	})
	if err != nil {
		return err
	}
	opts.Status.Line(opts.IOStreams.ErrOut, cmdutil.Info, tenant.JobsNote)
	return do(s)
}

func (opts *options) inCluster(ctx context.Context, apps string) (*grpc.ClientConn, func(), error) {
	cluster, err := opts.findScheduler(ctx, apps)
	if err != nil {
		return nil, nil, err
	}
	return cluster.Scheduler(ctx, opts.SchedulerNamespace)
}

// findScheduler connects to the cluster, and sets SchedulerNamespace unless the user has given it.
func (opts *options) findScheduler(ctx context.Context, apps string) (*kubernetes.Client, error) {
	cluster, err := opts.Cluster()
	if err != nil {
		return nil, err
	}
	opts.SchedulerNamespace, err = opts.FindScheduler(ctx, cluster, apps)
	return cluster, err
}

// atAdminPort needs no TLS, because that port listens only on loopback.
func (opts *options) atAdminPort(context.Context) (*grpc.ClientConn, func(), error) {
	conn, err := grpc.NewClient(fmt.Sprintf("127.0.0.1:%d", opts.adminPort), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return nil, nil, err
	}
	return conn, func() { conn.Close() }, nil
}

func (opts *options) onMachine(ctx context.Context) (*grpc.ClientConn, func(), error) {
	src, err := opts.Source(opts.namespace)
	if err != nil {
		return nil, nil, err
	}
	conn, stop, err := src.Scheduler(ctx)
	if errors.Is(err, cmdutil.ErrNotInstalled) {
		return nil, nil, opts.noScheduler()
	}
	return conn, stop, err
}

// noScheduler explains a machine without the runtime. Installing it would not help a user whose sidecars run elsewhere.
func (opts *options) noScheduler() error {
	if opts.Env.Get(addressed.Variable) != "" {
		return fmt.Errorf(`the sidecars of %s have their own scheduler: "dapr dashboard" shows their jobs and reminders, `+
			`and this command needs --admin-port on the scheduler's machine`, addressed.Variable)
	}
	return errors.New(`the runtime is not installed on this machine: run "dapr init", or use --kubernetes for a cluster; ` +
		`for sidecars in containers, use "dapr dashboard --sidecars"`)
}

// useKeys is like use, and checks all names before it connects.
func (opts *options) useKeys(ctx context.Context, names []string, do func(schedules.Scheduler, []schedulerapi.Key) error) error {
	if _, err := opts.keys(names); err != nil {
		return err
	}
	return opts.use(ctx, func(s schedules.Scheduler) error {
		keys, err := opts.keys(names) // in the namespace that use has chosen
		if err != nil {
			return err
		}
		return do(s, keys)
	})
}

func (opts *options) keys(names []string) ([]schedulerapi.Key, error) {
	keys := make([]schedulerapi.Key, len(names))
	for i, name := range names {
		var err error
		if keys[i], err = schedules.ParseName(opts.namespace, name); err != nil {
			return nil, cmdutil.FlagErrorf("%w", err)
		}
	}
	return keys, nil
}
