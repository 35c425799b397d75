package actor

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/actors"
	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

func newCmdInvoke(opts *options) *cobra.Command {
	var data, dataFile string
	cmd := &cobra.Command{
		Use:   "invoke TYPE ID METHOD",
		Short: "Call a method of an actor",
		Long: `Call a method of an actor, and print its response. The request body is sent as JSON. With
--output, the response is the field "data" if it is JSON, else the field "dataBase64".`,
		Example: `  dapr actor invoke Cart ann add --data '{"item":"hat"}'
  dapr actor invoke Cart ann total --kubernetes --output json`,
		Args: cmdutil.ArgsAsInUse(3, 3),
		RunE: func(cmd *cobra.Command, args []string) error {
			body, err := cmdutil.ReadData(cmd, opts.IOStreams.In, data, dataFile)
			if err != nil {
				return err
			}
			found, err := opts.sidecars(cmd.Context())
			if err != nil {
				return err
			}
			response, err := actors.Invoke(cmd.Context(), found, args[0], args[1], args[2], body)
			if err != nil {
				return err
			}
			return opts.showResponse(response)
		},
	}
	cmd.Flags().StringVarP(&data, "data", "d", "", "Request body")
	cmd.Flags().StringVarP(&dataFile, "data-file", "f", "", "File with the request body, or - for standard input")
	return cmd
}

func (opts *options) showResponse(response []byte) error {
	if cmdutil.IsData(opts.output) {
		return cmdutil.WriteAnswer(opts.IOStreams.Out, opts.output, response)
	}
	if len(response) > 0 {
		fmt.Fprintln(opts.IOStreams.Out, printable.Text(strings.TrimSuffix(string(response), "\n")))
	}
	opts.Status.Success("Actor invoked successfully")
	return nil
}

func newCmdDeactivate(opts *options) *cobra.Command {
	return &cobra.Command{
		Use:   "deactivate TYPE ID",
		Short: "Deactivate an actor",
		Long: `Deactivate an actor after its running call, as if it had been idle. Its state, reminders
and timers stay, and the next call activates it again. Deactivating an actor that is not
active is not an error.`,
		Example: `  dapr actor deactivate Cart ann`,
		Args:    cmdutil.ArgsAsInUse(2, 2),
		RunE: func(cmd *cobra.Command, args []string) error {
			found, err := opts.sidecars(cmd.Context())
			if err != nil {
				return err
			}
			host, err := actors.Deactivate(cmd.Context(), found, args[0], args[1])
			switch {
			case err != nil:
				return err
			case cmdutil.IsData(opts.output):
				return cmdutil.WriteData(opts.IOStreams.Out, opts.output, struct {
					Deactivated bool `json:"deactivated"`
					*sidecars.Host
				}{host != nil, host})
			case host == nil:
				opts.Status.Info("The actor %s/%s is not active", args[0], args[1])
			default:
				opts.Status.Success("Deactivated the actor %s/%s", args[0], args[1])
			}
			return nil
		},
	}
}
