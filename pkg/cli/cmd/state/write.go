package state

import (
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/states"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
)

func newCmdSet(opts *options) *cobra.Command {
	var write states.Write
	var file string
	cmd := &cobra.Command{
		Use:   "set KEY [VALUE]",
		Short: "Write the value of a key",
		Long: `Write the value of a key. The value must be JSON, because most apps read it as JSON.
With --raw, any bytes are stored as they are.

With --etag, the write fails if the key has changed since "dapr state get --output json"
printed that etag. A write replaces the expiry of the key, too: give --ttl to keep one.`,
		Example: `  dapr state set order-42 '{"item":"hat"}'
  dapr state set order-42 '{"item":"cap"}' --etag 1
  dapr state set session-7 '"ann"' --create --ttl 30m
  dapr state set logo --raw --data-file logo.png`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 {
				args = args[:1] // a raw value can be empty
			}
			return cmdutil.ArgsAsInUse(1, 2)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			switch {
			case (len(args) == 2) == (file != ""):
				return cmdutil.FlagErrorf("give the value either after the key or with --data-file")
			case cmd.Flags().Changed("etag") && write.ETag == "":
				return errEmptyETag
			case cmd.Flags().Changed("ttl") && write.TTL == 0:
				return cmdutil.FlagErrorf("--ttl is 0, but must be 1 second or more; leave it out for a value that stays")
			case file == "":
				write.Data = []byte(args[1])
			case write.Raw:
				write.Data, err = readBytes(opts.IOStreams.In, file)
			default:
				write.Data, err = cmdutil.ReadData(cmd, opts.IOStreams.In, "", file)
			}
			if err != nil {
				return err
			}
			if !write.Raw && !states.IsJSON(write.Data) {
				return fmt.Errorf(`%w: write a string with its quotes, as in '"text"', or store the bytes as they are with --raw`, states.ErrNotJSON)
			}
			write.Key = args[0]
			return opts.withStore(cmd.Context(), func(store states.Store) error {
				if err := store.Set(cmd.Context(), write); err != nil {
					return err
				}
				return opts.showChange("Saved the key %s in the state store %s", store, write.Key)
			})
		},
	}
	flags := cmd.Flags()
	flags.StringVarP(&file, "data-file", "f", "", "File with the value, or - for standard input")
	flags.BoolVar(&write.Raw, "raw", false, "Store the bytes as they are, also if they are not JSON")
	flags.StringVar(&write.ETag, "etag", "", "Write only if the key has this etag")
	flags.BoolVar(&write.Create, "create", false, "Write only if the key has no value")
	flags.DurationVar(&write.TTL, "ttl", 0, "Time after which the value expires, such as 90s or 2h")
	cmdutil.OutputFlag(cmd, &opts.output, "", "json", "yaml")
	return cmd
}

// errEmptyETag protects a script whose variable is empty from a change without a condition.
var errEmptyETag = cmdutil.FlagErrorf("--etag is empty; leave it out to change the key whatever its etag is")

// readBytes differs from cmdutil.ReadData in that it never decodes text.
func readBytes(in io.Reader, file string) (data []byte, err error) {
	if file == "-" {
		data, err = io.ReadAll(in)
	} else {
		data, err = os.ReadFile(file)
	}
	if err != nil {
		return nil, fmt.Errorf("--data-file: %w", err)
	}
	return data, nil
}

func newCmdDelete(opts *options) *cobra.Command {
	var etag string
	cmd := &cobra.Command{
		Use:   "delete KEY",
		Short: "Delete a key",
		Long:  `Delete a key. Without --etag, deleting a key that does not exist is not an error.`,
		Example: `  dapr state delete order-42
  dapr state delete order-42 --etag 2`,
		Args: cmdutil.ArgsAsInUse(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("etag") && etag == "" {
				return errEmptyETag
			}
			return opts.withStore(cmd.Context(), func(store states.Store) error {
				if err := store.Delete(cmd.Context(), args[0], etag); err != nil {
					return err
				}
				return opts.showChange("Deleted the key %s in the state store %s", store, args[0])
			})
		},
	}
	cmd.Flags().StringVar(&etag, "etag", "", "Delete only if the key has this etag")
	cmdutil.OutputFlag(cmd, &opts.output, "", "json", "yaml")
	return cmd
}

func (opts *options) showChange(format string, store states.Store, key string) error {
	if cmdutil.IsData(opts.output) {
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, struct {
			Store string `json:"store"`
			Key   string `json:"key"`
		}{store.Name, key})
	}
	opts.Status.Success(format, key, store.Name)
	return nil
}
