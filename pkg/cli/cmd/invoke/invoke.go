// Package invoke implements "dapr invoke".
package invoke

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
)

type invokeOptions struct {
	*cmdutil.Factory

	call     sidecarapi.Call
	data     string
	dataFile string
	output   string
}

// NewCmdInvoke returns the command "dapr invoke".
func NewCmdInvoke(f *cmdutil.Factory) *cobra.Command {
	opts := &invokeOptions{Factory: f}
	cmd := &cobra.Command{
		Use:   "invoke",
		Short: "Call a method of an app on this machine or in a cluster",
		Long: `Call a method of an app that runs on this machine, through the app's sidecar. The
request body is sent as JSON. The body of the response is printed.

With --output raw, exactly the bytes of the body are printed, without a status line or a
line break, for pipes. With --output json or yaml, the body is the field "data" if it is
JSON, else the field "dataBase64".

With --kubernetes, call an app in a cluster. The call reaches the sidecar through the
API server, so the app needs no public address.`,
		Example: `  # POST to /neworder of the app nodeapp
  dapr invoke --app-id nodeapp --method neworder --data '{"data":{"orderId":42}}'

  # GET with a query string
  dapr invoke --app-id nodeapp --method 'order?id=42' --verb GET

  # Pass the response to another program
  dapr invoke --app-id nodeapp --method order --verb GET --output raw | jq .orderId

  # Call an app in the current Kubernetes cluster
  dapr invoke --kubernetes --app-id nodeapp --method order --verb GET

  # Mark the call, so that it reaches the apps that the session cart-fix has joined
  dapr invoke --kubernetes --app-id frontend --method checkout --session cart-fix

  # Read the request body from a file; "-" is standard input
  dapr invoke --app-id nodeapp --method neworder --data-file order.json`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if opts.call.Session != "" {
				if err := joinapi.CheckName(opts.call.Session); err != nil {
					return cmdutil.FlagErrorf("--session: %v", err)
				}
			}
			var err error
			if opts.call.Data, err = cmdutil.ReadData(cmd, f.IOStreams.In, opts.data, opts.dataFile); err != nil {
				return err
			}
			opts.call.Namespace = cmdutil.MachineNamespace(cmd)
			return invokeRun(cmd.Context(), opts)
		},
	}
	flags := cmd.Flags()
	flags.StringVarP(&opts.call.AppID, "app-id", "a", "", "ID of the app (required)")
	flags.StringVarP(&opts.call.Method, "method", "m", "", "Method to call: a path of the app, which may have a query string (required)")
	flags.StringVarP(&opts.data, "data", "d", "", "Request body")
	flags.StringVarP(&opts.dataFile, "data-file", "f", "", "File with the request body, or - for standard input")
	flags.StringVarP(&opts.call.Verb, "verb", "v", "POST", "HTTP method of the request")
	flags.StringVarP(&opts.call.SocketDir, "unix-domain-socket", "u", "", "Directory of the sidecar's unix domain sockets")
	cmdutil.KubernetesFlag(flags, f, "Call an app in the current Kubernetes cluster")
	flags.StringVar(&opts.call.Session, "session", "", `Mark the call for this session of "dapr run --join"`)
	flags.StringP("namespace", "n", "default", "Namespace of the app")
	cmdutil.OutputFlag(cmd, &opts.output, "", "raw", "json", "yaml")
	cmdutil.CommandLineOnly(flags, "output") // scripts set DAPR_OUTPUT for other commands, and read this one's text
	cmdutil.ClusterFlags(cmd, f)
	for _, required := range []string{"app-id", "method"} {
		_ = cmd.MarkFlagRequired(required) // fails only for an undefined flag
	}
	_ = cmd.RegisterFlagCompletionFunc("app-id", cmdutil.CompleteAppIDs(f))
	_ = cmd.RegisterFlagCompletionFunc("verb", cobra.FixedCompletions(
		[]cobra.Completion{"GET", "POST", "PUT", "DELETE", "PATCH", "HEAD", "OPTIONS"}, cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

func invokeRun(ctx context.Context, opts *invokeOptions) error {
	src, err := opts.Source(cmp.Or(opts.call.Namespace.Name, "default"))
	if err != nil {
		return err
	}
	client, stop, err := src.Connect(ctx, opts.call)
	if err != nil {
		return err
	}
	defer stop()
	response, err := client.Invoke(ctx, opts.call)
	if err != nil {
		return err
	}
	defer response.Close()
	var body bytes.Buffer
	out := opts.IOStreams.Out
	if cmdutil.IsData(opts.output) {
		out = &body
	}
	n, err := io.Copy(out, response)
	switch {
	case err != nil:
		return fmt.Errorf("error invoking app %s: read the response: %w", opts.call.AppID, err)
	case cmdutil.IsData(opts.output):
		return cmdutil.WriteAnswer(opts.IOStreams.Out, opts.output, body.Bytes())
	case opts.output == "raw":
		return nil
	case n > 0:
		fmt.Fprintln(opts.IOStreams.Out)
	}
	opts.Status.Success("App invoked successfully")
	return nil
}
