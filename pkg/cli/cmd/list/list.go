// Package list implements "dapr list".
package list

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// commandLength is the most characters of a command line in a table.
const commandLength = 20

type listOptions struct {
	*cmdutil.Factory

	allNamespaces bool
	includeAsleep bool
	namespace     string
	output        string
}

// NewCmdList returns the command "dapr list".
func NewCmdList(f *cmdutil.Factory) *cobra.Command {
	opts := &listOptions{Factory: f}
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List running apps on this machine or in a cluster",
		Long: `List the apps on this machine that have a running sidecar, whether "dapr run" or
something else started it. On a terminal, the list has the most important columns. With
--output table, it has all.

With --sidecars, list the sidecars at those addresses, such as the ones in containers.

With --kubernetes, list the pods in a cluster that have a sidecar. If you may not list
those of all namespaces, list those in the namespace of the kubeconfig's context. If
somebody has joined an app with "dapr run --join", the list shows the sessions too.

The table also has the apps that are asleep, which means scaled to zero, with the work
that waits for them. JSON and YAML have one entry for each pod, and include sleeping apps
only with --include-asleep.`,
		Example: `  dapr list
  dapr list --output json

  # List the apps in the current Kubernetes cluster
  dapr list --kubernetes
  dapr list --kubernetes --namespace shop
  dapr list --kubernetes --include-asleep --output json`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if opts.allNamespaces && opts.namespace != "" {
				return cmdutil.FlagErrorf("--all-namespaces and --namespace are both given: choose one")
			}
			return listRun(cmd.Context(), opts)
		},
	}
	flags := cmd.Flags()
	cmdutil.KubernetesFlag(flags, f, "List the apps in the current Kubernetes cluster")
	flags.StringVarP(&opts.namespace, "namespace", "n", "", "With -k: list the apps in this namespace only")
	flags.BoolVarP(&opts.allNamespaces, "all-namespaces", "A", false, "With -k: list the apps in all namespaces (the default)")
	flags.BoolVar(&opts.includeAsleep, "include-asleep", false, "With -k: add the apps that are scaled to zero to JSON and YAML output")
	cmdutil.ClusterFlags(cmd, f)
	cmdutil.OutputFlag(cmd, &opts.output, "", "json", "yaml", "table")
	return cmd
}

func listRun(ctx context.Context, opts *listOptions) error {
	if opts.Kubernetes {
		return clusterRun(ctx, opts)
	}
	if opts.Addresses != nil {
		return addressesRun(ctx, opts)
	}
	l, err := opts.Layout()
	if err != nil {
		return err
	}
	running, err := apps.List(l)
	if err != nil {
		return err
	}
	now := opts.Now()
	for i := range running {
		running[i].Age = cmdutil.Age(now.Sub(running[i].Started))
		running[i].Created = running[i].Started.Local().Format(cmdutil.CreatedFormat)
	}
	if cmdutil.IsData(opts.output) {
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, running)
	}
	if opts.namespace != "" || opts.allNamespaces {
		opts.Status.Info("--namespace and --all-namespaces have no effect without --kubernetes")
	}
	if len(running) == 0 {
		fmt.Fprintln(opts.IOStreams.Out, "No Dapr instances found.")
		return nil
	}
	t := table(running)
	if opts.output == "" && opts.IOStreams.IsStdoutTTY() {
		t = shortTable(running)
	}
	if err := t.Write(opts.IOStreams.Out); err != nil {
		return err
	}
	for _, i := range running {
		if i.Outdated != "" {
			opts.Status.Warning("%s still uses an old version, because the new one cannot be opened: %s", i.AppID, i.Outdated)
		}
	}
	return nil
}

// shortTable fits a terminal with 100 columns. It leaves out the files, the time of the start
// and the process of the CLI.
func shortTable(running []apps.Instance) cmdutil.Table {
	t := cmdutil.Table{Headers: []string{"APP ID", "HTTP PORT", "GRPC PORT", "APP PORT", "COMMAND", "AGE", "DAPRD PID", "APP PID", "STATUS"}}
	for _, i := range running {
		t.Rows = append(t.Rows, []string{
			i.AppID, strconv.Itoa(i.HTTPPort), strconv.Itoa(i.GRPCPort), strconv.Itoa(i.AppPort), printable.Fit(i.Command, commandLength, "..."),
			i.Age, strconv.Itoa(i.DaprdPID), strconv.Itoa(i.AppPID), i.Status,
		})
	}
	return t
}

func table(running []apps.Instance) cmdutil.Table {
	t := cmdutil.Table{Headers: []string{
		"APP ID", "HTTP PORT", "GRPC PORT", "APP PORT", "COMMAND", "AGE", "CREATED", "DAPRD PID", "CLI PID", "APP PID",
		"RUN_TEMPLATE_PATH", "APP_LOG_PATH", "DAPRD_LOG_PATH", "RunTemplateName", "STATUS",
	}}
	for _, i := range running {
		t.Rows = append(t.Rows, []string{
			i.AppID, strconv.Itoa(i.HTTPPort), strconv.Itoa(i.GRPCPort), strconv.Itoa(i.AppPort), printable.Fit(i.Command, commandLength, "..."),
			i.Age, i.Created, strconv.Itoa(i.DaprdPID), strconv.Itoa(i.CLIPID), strconv.Itoa(i.AppPID),
			i.RunTemplatePath, i.AppLogPath, i.DaprdLogPath, i.RunTemplateName, i.Status,
		})
	}
	return t
}
