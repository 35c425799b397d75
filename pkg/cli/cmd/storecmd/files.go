package storecmd

import (
	"bufio"
	"errors"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

func newCmdListFiles(opts *options) *cobra.Command {
	l := &listing{options: opts}
	cmd := &cobra.Command{
		Use:   "list [PREFIX]",
		Short: "List the files whose names begin with a prefix",
		Long: `List files with their sizes, in the order of the store. If there are more than --limit, the
token of the next page is printed to standard error. With --output, it is the field "token".`,
		Example: `  dapr binarystore list
  dapr binarystore list reports/ --limit 0 --output json`,
		Args: cmdutil.ArgsAsInUse(0, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return opts.withStore(cmd.Context(), func(store stores.Store) error {
				return l.show([]string{"size", "name"}, func(page stores.Page) (rows []row, next string, err error) {
					files, next, err := store.Files(cmd.Context(), strings.Join(args, ""), page, func(warning string) { opts.note(cmdutil.Warning, "%s", warning) })
					for _, f := range files {
						rows = append(rows, row{f, []string{quantity.Format(f.Size), f.Name}})
					}
					return rows, next, err
				})
			})
		},
	}
	l.addFlags(cmd)
	return cmd
}

func newCmdGetFile(opts *options) *cobra.Command {
	return &cobra.Command{
		Use:   "get NAME",
		Short: "Write a file to standard output",
		Long: `Write the bytes of a file to standard output. On a terminal, control characters are shown
as escapes. If the file does not exist or the download breaks off, the exit code is 1.`,
		Example: "  dapr binarystore get reports/may.pdf > may.pdf",
		Args:    cmdutil.ArgsAsInUse(1, 1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return opts.withStore(cmd.Context(), func(store stores.Store) error {
				file, err := store.Download(cmd.Context(), args[0])
				if err != nil {
					return err
				}
				defer file.Close()
				if opts.IOStreams.IsStdoutTTY() {
					return copyAsText(opts.IOStreams.Out, file)
				}
				_, err = io.Copy(opts.IOStreams.Out, file)
				return err
			})
		},
	}
}

// copyAsText copies line by line, so that only a very long line is cut inside a character.
func copyAsText(to io.Writer, from io.Reader) error {
	lines := bufio.NewReaderSize(from, 64<<10)
	for {
		line, readErr := lines.ReadSlice('\n')
		if _, err := io.WriteString(to, printable.Text(string(line))); err != nil {
			return err
		}
		if errors.Is(readErr, io.EOF) {
			return nil
		}
		if readErr != nil && !errors.Is(readErr, bufio.ErrBufferFull) {
			return readErr
		}
	}
}
