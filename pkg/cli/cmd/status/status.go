// Package status implements "dapr status".
package status

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/system/version"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

type statusOptions struct {
	*cmdutil.Factory

	namespace string
	output    string
}

// NewCmdStatus returns the command "dapr status".
func NewCmdStatus(f *cmdutil.Factory) *cobra.Command {
	opts := &statusOptions{Factory: f}
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the state of the runtime on this machine or in a cluster, or of an environment",
		Long: `Show the version and directory of the runtime on this machine, the size of the default
state store, the running apps and the services that they share.

With --kubernetes, show the services of the control plane in a cluster, and why pods
are not ready. If you may not see the control plane, show the sidecars of your
namespace, and their connections to placement and the scheduler.

With --environment, show the project there: each app's health, image, commit and host
names, the earlier releases, the use of the volumes, and the last backup.

The command fails if the runtime is not installed.`,
		Example: `  dapr status
  dapr status --output json

  # Show the control plane in the current Kubernetes cluster
  dapr status --kubernetes

  # Show the project in one of its environments
  dapr status -e production`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return statusRun(cmd.Context(), opts)
		},
	}
	cmdutil.KubernetesFlag(cmd.Flags(), f, "Show the control plane in the current Kubernetes cluster")
	cmd.Flags().StringVarP(&opts.namespace, "namespace", "n", "", "With -k: your namespace, if you may not see the whole cluster (default: that of the context)")
	cmdutil.ClusterFlags(cmd, f)
	cmdutil.OutputFlag(cmd, &opts.output, "", "json", "yaml", "table")
	return cmd
}

// runtimeStatus is the command's output.
type runtimeStatus struct {
	CLIVersion     string `json:"cliVersion"`
	RuntimeVersion string `json:"runtimeVersion"`
	Folder         string `json:"folder"`
	// StateBytes is the size of the default state store.
	StateBytes int64 `json:"stateBytes"`
	// JobsBytes is the size of the file with the jobs and reminders.
	JobsBytes int64    `json:"jobsBytes,omitempty"`
	Apps      []string `json:"apps"`
	// Services are those that the apps share, such as "broker" and "redis:6379".
	Services []string `json:"services,omitempty"`
}

func statusRun(ctx context.Context, opts *statusOptions) error {
	if opts.Environment != nil {
		return environmentRun(ctx, opts)
	}
	if opts.Kubernetes {
		return clusterRun(ctx, opts)
	}
	l, err := opts.Layout()
	if err != nil {
		return err
	}
	if !install.Initialised(l) {
		return fmt.Errorf("the runtime is not installed in %s; run \"dapr init\"", l.Root)
	}
	s, err := readStatus(ctx, l, opts.Env)
	if err != nil {
		return err
	}
	if cmdutil.IsData(opts.output) {
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, s)
	}
	return cmdutil.Table{
		Headers: []string{"RUNTIME_VERSION", "CLI_VERSION", "STATE", "APPS", "APP_IDS", "SERVICES", "FOLDER"},
		Rows: [][]string{{
			s.RuntimeVersion, s.CLIVersion, quantity.Format(s.StateBytes),
			strconv.Itoa(len(s.Apps)), strings.Join(s.Apps, ","), strings.Join(s.Services, ","), s.Folder,
		}},
	}.Write(opts.IOStreams.Out)
}

func readStatus(ctx context.Context, l layout.Layout, env cmdutil.Env) (runtimeStatus, error) {
	s := runtimeStatus{
		CLIVersion:     version.Version(),
		RuntimeVersion: install.RuntimeVersion(ctx, l, env),
		Folder:         l.Root,
		Apps:           []string{},
	}
	// SQLite keeps the latest changes in a second file.
	for _, file := range []string{l.StateDB(), l.StateDB() + "-wal"} {
		info, err := os.Stat(file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return s, fmt.Errorf("state store: %w", err)
		}
		s.StateBytes += info.Size()
	}
	if info, err := os.Stat(localservice.JobsData(l.LocalService())); err == nil {
		s.JobsBytes = info.Size()
	}
	running, err := instances.List(l.Instances())
	if err != nil {
		return s, err
	}
	for _, i := range running {
		s.Apps = append(s.Apps, i.AppID)
	}
	// If the service does not respond, "dapr doctor" says why.
	if local, pid, _ := local.Status(ctx, l); pid != 0 {
		s.Services = append(s.Services, "broker")
		for _, port := range local.Redis {
			s.Services = append(s.Services, "redis:"+strconv.Itoa(port))
		}
		for _, port := range local.Traces {
			s.Services = append(s.Services, "traces:"+strconv.Itoa(port))
		}
		s.Services = append(s.Services, local.Hosted...)
	}
	return s, nil
}
