// Package mcp implements "dapr mcp".
package mcp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	sdk "github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/flags/sourceflags"
	"github.com/hyperdapr/dapr/pkg/cli/mcpserver"
)

// maxMessage is the limit for one message of the client, in bytes.
const maxMessage = 4 << 20

type options struct {
	*cmdutil.Factory

	namespace      string
	namespaceGiven bool

	project      string
	allowChanges bool
}

// NewCmdMCP returns the command "dapr mcp".
func NewCmdMCP(f *cmdutil.Factory) *cobra.Command {
	opts := &options{Factory: f}
	cmd := &cobra.Command{
		Use:   "mcp",
		Short: "Give a coding agent tools to inspect apps",
		Long: `Run a Model Context Protocol server on standard input and output, until its input is
closed. An editor or a coding agent starts this command. Its tools return what the
dashboard shows: what needs attention, apps, logs, traces, dead letters, state, actors,
jobs and workflows. They also run lint and doctor, and search the manual. Secrets are
masked.

The server only reads, unless --allow-changes is given. It can then invoke apps, publish
events, cancel delayed ones, replay dead letters, restart apps and manage workflows.

With --kubernetes, it shows a cluster with the permissions of your kubeconfig.

Calls to the sidecars carry the API token in DAPR_API_TOKEN. To list the MCP servers that
your apps call, use "dapr mcpservers".`,
		Example: `  dapr mcp
  dapr mcp --allow-changes

  # Show a namespace of the current Kubernetes cluster
  dapr mcp --kubernetes --namespace shop`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := cmdutil.CheckNamespace(opts.namespace); err != nil {
				return err
			}
			opts.namespaceGiven = cmd.Flags().Changed("namespace")
			return mcpRun(cmd.Context(), opts)
		},
	}
	flags := cmd.Flags()
	cmdutil.KubernetesFlag(flags, f, "Show the current Kubernetes cluster")
	flags.StringVarP(&opts.namespace, "namespace", "n", "default", "Namespace of the apps")
	cmdutil.SchedulerFlag(flags, f)
	flags.StringVar(&opts.project, "project", ".", "Directory whose files the lint tool may read")
	flags.BoolVar(&opts.allowChanges, "allow-changes", false, "Add the tools that invoke, publish, cancel, replay, restart and manage workflows")
	for _, name := range []string{"allow-changes", "project"} { // a variable for something else must not give an agent more rights
		cmdutil.CommandLineOnly(flags, name)
	}
	cmdutil.ClusterFlags(cmd, f)
	return cmd
}

func mcpRun(ctx context.Context, opts *options) error {
	o := mcpserver.Options{AllowChanges: opts.allowChanges, Kubernetes: opts.Kubernetes, Env: opts.Env}
	o.DefaultCluster = opts.Environment == nil && opts.Kubeconfig+opts.KubeContext+opts.Env.Get("KUBECONFIG") == ""
	o.Home, _ = opts.Env.Home() // without one, "~/" in a run file is a mistake
	var err error
	if o.Folder, err = projectDir(opts.project, o.Home); err != nil {
		return cmdutil.FlagErrorf("--project: %w", err)
	}
	o.Layout, _ = opts.Layout() // the tools that need it report the error
	if o.Programs, err = opts.Programs(); err != nil {
		return err
	}
	if opts.IOStreams.IsStdinTTY() {
		opts.Status.Line(opts.IOStreams.ErrOut, cmdutil.Info, "This server waits for an MCP client on standard input. Add the command to your editor's MCP settings. Ctrl-C stops it.")
	}
	opts.Status.SetFormat("json") // status lines, such as a cluster's warnings, must not get between the messages
	open := func(ctx context.Context) (source.Source, error) {
		return sourceflags.Monitored(ctx, opts.Factory, opts.namespace, opts.namespaceGiven)
	}
	server := mcpserver.New(open, o)
	// The SDK ends the calls that run when the input ends, but would wait for them after a signal.
	server.AddReceivingMiddleware(func(next sdk.MethodHandler) sdk.MethodHandler {
		return func(call context.Context, method string, req sdk.Request) (sdk.Result, error) {
			call, cancel := context.WithCancel(call)
			defer cancel()
			defer context.AfterFunc(ctx, cancel)()
			return next(call, method, req)
		}
	})
	err = server.Run(ctx, &sdk.IOTransport{Reader: io.NopCloser(opts.IOStreams.In), Writer: keptOpen{opts.IOStreams.Out}, MaxLineLength: maxMessage})
	askedToEnd := ctx.Err() != nil || errors.Is(err, io.EOF)
	if err != nil && !askedToEnd {
		return fmt.Errorf("the connection to the MCP client has failed: %w", err)
	}
	return nil
}

// projectDir resolves links. It returns "" for the home directory and the root, where some editors start
// their servers: these are no project.
func projectDir(path, home string) (string, error) {
	path, err := filepath.Abs(path)
	if err == nil {
		path, err = filepath.EvalSymlinks(path)
	}
	if err != nil {
		return "", err
	}
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return "", fmt.Errorf("%s is not a directory", path)
	}
	home, _ = filepath.EvalSymlinks(home) // "" if there is none
	if path == home || path == filepath.Dir(path) {
		return "", nil
	}
	return path, nil
}

type keptOpen struct{ io.Writer }

// Close implements io.Closer.
func (keptOpen) Close() error { return nil }
