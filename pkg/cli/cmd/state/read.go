package state

import (
	"bufio"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/states"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// defaultLimit is the number of keys in a page.
const defaultLimit = 100

func newCmdList(opts *options) *cobra.Command {
	var query states.Query
	cmd := &cobra.Command{
		Use:   "list [PREFIX]",
		Short: "List the keys that begin with a prefix",
		Long: `List the keys of an app, one per line, in the order of the store. If there are more than
--limit, the token of the next page is printed to standard error. With --output, it is the
field "token". Some stores, such as Redis, can return more keys than the limit.`,
		Example: `  dapr state list
  dapr state list order- --limit 0 --output json`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				return nil // an empty prefix means all keys
			}
			return cmdutil.ArgsAsInUse(0, 1)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if query.Limit < 0 {
				return cmdutil.FlagErrorf("--limit is %d, but must be 1 or more, or 0 for all keys", query.Limit)
			}
			if len(args) > 0 {
				query.Prefix = args[0]
			}
			return opts.withStore(cmd.Context(), func(store states.Store) error {
				page, err := store.List(cmd.Context(), query)
				if err != nil {
					return err
				}
				return opts.showKeys(store, page)
			})
		},
	}
	cmd.Flags().IntVar(&query.Limit, "limit", defaultLimit, "Number of keys in a page; 0 lists all")
	cmd.Flags().StringVar(&query.Token, "page", "", "Page token, as printed with the previous page")
	cmdutil.CommandLineOnly(cmd.Flags(), "page")
	cmdutil.OutputFlag(cmd, &opts.output, "", "json", "yaml")
	return cmd
}

func (opts *options) showKeys(store states.Store, page states.Page) error {
	if cmdutil.IsData(opts.output) {
		return cmdutil.WriteData(opts.IOStreams.Out, opts.output, page)
	}
	out := bufio.NewWriter(opts.IOStreams.Out)
	for _, key := range page.Keys {
		fmt.Fprintln(out, printable.Line(key))
	}
	if err := out.Flush(); err != nil {
		return err
	}
	switch {
	case page.Token != "":
		opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Info, "There may be more keys: add --page %s, or --limit 0 for all", page.Token)
	case len(page.Keys) == 0:
		opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Info, "No keys found in the state store %s", store.Name)
	}
	return nil
}

func newCmdGet(opts *options) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "get KEY",
		Short: "Print the value of a key",
		Long: `Print the value of a key. If it has none, the exit code is 1.

Control characters are shown as escapes; --output raw prints exactly the stored bytes.
With --output json or yaml, you also get the etag and the expiry. The value is then the
field "value" if it is JSON, else the field "valueBase64".`,
		Example: `  dapr state get order-42
  dapr state get order-42 --output json
  dapr state get logo --output raw > logo.png`,
		Args: cmdutil.ArgsAsInUse(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return opts.withStore(cmd.Context(), func(store states.Store) error {
				value, err := store.Get(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				return opts.showValue(store, value)
			})
		},
	}
	cmdutil.OutputFlag(cmd, &opts.output, "", "json", "yaml", "raw")
	return cmd
}

func (opts *options) showValue(store states.Store, v states.Value) (err error) {
	switch opts.output {
	case "raw":
		_, err = opts.IOStreams.Out.Write(v.Data)
		return err
	case "":
		_, err = fmt.Fprintln(opts.IOStreams.Out, printable.Text(strings.TrimSuffix(string(v.Data), "\n")))
		return err
	}
	shown := struct {
		Store   string          `json:"store"`
		Key     string          `json:"key"`
		Value   json.RawMessage `json:"value,omitempty"`
		Binary  []byte          `json:"valueBase64,omitzero"`
		ETag    string          `json:"etag,omitempty"`
		Expires string          `json:"expires,omitempty"`
	}{Store: store.Name, Key: v.Key, ETag: v.ETag, Expires: v.Expires}
	if states.IsJSON(v.Data) {
		shown.Value = v.Data
	} else {
		shown.Binary = append([]byte{}, v.Data...)
	}
	return cmdutil.WriteData(opts.IOStreams.Out, opts.output, shown)
}
