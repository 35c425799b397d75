package storecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/backup/retrieval"
	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

func newCmdExport(opts *options) *cobra.Command {
	use, most, what := "export [PREFIX]", 1, "all files, or those whose names begin with a prefix,"
	if opts.kind != stores.Binary {
		use, most = fmt.Sprintf("export [%s...]", strings.ToUpper(opts.words.Collection)), -1
		what = fmt.Sprintf("all %s, or the named ones, with their %ss", opts.words.Collections, opts.words.Item)
	}
	var path string
	cmd := &cobra.Command{
		Use:   use,
		Short: fmt.Sprintf("Write the data of a %s to a file", opts.words.Store),
		Long: fmt.Sprintf(`Write %s to a file.
Only you can read it. If the export fails, an earlier file stays as it is.

An export is not a snapshot: it may miss what the app writes meanwhile.`, what),
		Example: fmt.Sprintf(`  dapr %[1]s export --output-file %[1]s.jsonl
  dapr %[1]s export --kubernetes --app-id shop --output-file - | gzip > %[1]s.jsonl.gz`, opts.kind),
		Args: cmdutil.ArgsAsInUse(0, most),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cmdutil.CheckOutputFile(opts.IOStreams, path); err != nil {
				return err
			}
			return opts.withStore(cmd.Context(), func(store stores.Store) error { return opts.export(cmd.Context(), store, args, path) })
		},
	}
	cmdutil.OutputFileFlag(cmd, &path)
	return cmd
}

func (opts *options) export(ctx context.Context, store stores.Store, only []string, path string) error {
	opts.note(cmdutil.Pending, "Exporting the %s %s of the app %s", opts.words.Store, store.Name, opts.appID)
	counts, err := opts.withProgress("Exporting", func(progress *retrieval.Progress) error {
		return cmdutil.WriteOutput(opts.IOStreams, path, func(w io.Writer) error { return retrieval.Export(ctx, store, only, w, progress) })
	})
	switch {
	case err != nil:
		return fmt.Errorf("the export has failed: %w", err)
	case counts.Rejected > 0:
		return fmt.Errorf("exported %s, but not the %d that the store cannot list: repair or remove those", opts.items(counts.Done), counts.Rejected)
	case path == cmdutil.StandardStream:
		opts.note(cmdutil.Success, "Exported %s", opts.items(counts.Done))
	default:
		opts.Status.Success("Exported %s to %s", opts.items(counts.Done), path)
	}
	return nil
}

func newCmdImport(opts *options) *cobra.Command {
	var path string
	var overwrite bool
	var lines retrieval.Lines
	cmd := &cobra.Command{
		Use:   "import",
		Short: fmt.Sprintf("Read the data of a %s from a file", opts.words.Store),
		Long: fmt.Sprintf(`Add the %[1]ss that "dapr %[2]s export" has written to a store of any type.
The import deletes nothing, and you can repeat it after an interruption.

If the store rejects a %[1]s, or has it with other content and --overwrite is not given,
the command names it, imports the others, and fails.`, opts.words.Item, opts.kind),
		Example: fmt.Sprintf(`  dapr %[1]s import --input-file %[1]s.jsonl
  gunzip < %[1]s.jsonl.gz | dapr %[1]s import --kubernetes --app-id shop --input-file -`, opts.kind),
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if (lines.Index == "") != (lines.IDField == "") {
				return cmdutil.FlagErrorf("pass both --index and --id-field for your own JSON lines, or neither for an export")
			}
			ctx := cmd.Context()
			return cmdutil.ReadInput(opts.IOStreams, path, func(in io.Reader) error {
				if lines.Index != "" {
					return opts.withStore(ctx, func(store stores.Store) error {
						return opts.importInto(store, func(p *retrieval.Progress) error { return retrieval.ImportLines(ctx, store, in, lines, overwrite, p) })
					})
				}
				from, err := retrieval.NewReader(in, opts.kind)
				if err != nil {
					return fmt.Errorf("--input-file %s: %w", path, err)
				}
				return opts.withStore(ctx, func(store stores.Store) error {
					return opts.importInto(store, func(p *retrieval.Progress) error { return retrieval.Import(ctx, store, from, overwrite, p) })
				})
			})
		},
	}
	cmdutil.InputFileFlag(cmd, &path)
	cmd.Flags().BoolVar(&overwrite, "overwrite", false, fmt.Sprintf("Replace the %ss that exist", opts.words.Item))
	cmdutil.CommandLineOnly(cmd.Flags(), "overwrite")
	cmdutil.OutputFlag(cmd, &opts.output, "", "json", "yaml")
	if opts.kind == stores.Search {
		addLinesFlags(cmd, &lines)
	}
	return cmd
}

func addLinesFlags(cmd *cobra.Command, lines *retrieval.Lines) {
	cmd.Long += `

With --index and --id-field, the file is your own: each line is a JSON object, which
becomes the content of a document.`
	cmd.Example += "\n  dapr search import --input-file tickets.jsonl --index tickets --id-field number"
	cmd.Flags().StringVar(&lines.Index, "index", "", "Index for your own JSON lines, which is created if it is missing")
	cmd.Flags().StringVar(&lines.IDField, "id-field", "", "Field with the ID in your own JSON lines, such as sku or order.number")
	cmdutil.CommandLineOnly(cmd.Flags(), "index")
	cmdutil.CommandLineOnly(cmd.Flags(), "id-field")
}

func (opts *options) importInto(store stores.Store, run func(*retrieval.Progress) error) error {
	opts.note(cmdutil.Pending, "Importing into the %s %s of the app %s", opts.words.Store, store.Name, opts.appID)
	counts, err := opts.withProgress("Importing", run)
	summary := opts.items(counts.Done)
	if counts.Existing > 0 {
		summary += fmt.Sprintf(", and left out %d that existed", counts.Existing)
	}
	switch {
	case errors.Is(err, retrieval.ErrDamaged), errors.Is(err, retrieval.ErrIncomplete):
		return fmt.Errorf("the import stopped after %s: %w; export again, and repeat the import", opts.items(counts.Done), err)
	case err != nil:
		return fmt.Errorf("the import stopped after %s: %w; once that is resolved, repeat the import to continue", opts.items(counts.Done), err)
	case counts.Rejected == 0 && counts.RejectedCollections == 0:
		return opts.Done(opts.output, counts, "Imported %s", summary)
	case cmdutil.IsData(opts.output):
		if err := cmdutil.WriteData(opts.IOStreams.Out, opts.output, counts); err != nil {
			return err
		}
	}
	rejected := opts.items(counts.Rejected)
	if counts.RejectedCollections > 0 {
		rejected = fmt.Sprintf("%d of the %s and %s", counts.RejectedCollections, opts.words.Collections, rejected)
	}
	return fmt.Errorf("imported %s; %s could not be imported", summary, rejected)
}

func (opts *options) items(n int64) string { return quantity.Count(int(n), opts.words.Item) }

// withProgress prints the counts of a transfer while it runs, also when it stands still, and returns the final ones.
func (opts *options) withProgress(verb string, run func(*retrieval.Progress) error) (retrieval.Counts, error) {
	progress := &retrieval.Progress{Warn: func(format string, args ...any) { opts.note(cmdutil.Warning, format, args...) }}
	stop := cmdutil.ShowProgress(opts.Factory, func() string { return verb + ": " + opts.describe(progress.Counts()) })
	defer stop()
	err := run(progress)
	return progress.Counts(), err
}

func (opts *options) describe(c retrieval.Counts) string {
	handled := c.Done + c.Existing + c.Rejected
	text := opts.items(handled)
	if c.Expected > 0 && c.Expected >= handled {
		text = fmt.Sprintf("%d of %s", handled, opts.items(c.Expected))
	}
	if opts.kind == stores.Binary {
		text += ", " + quantity.Format(c.FileBytes)
	}
	return text
}
