package scheduler

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/backup/formerbackup"
	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

func newCmdExport(opts *options) *cobra.Command {
	var path, format string
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Write all jobs and reminders to a file",
		Long: `Write the jobs and reminders of all namespaces to a file, with their data and their
progress. Only you can read the file. If the export fails, an earlier file stays as it is.

With --format dapr, Dapr's CLI can import the file. That format omits workflow timers. It
also omits delayed events and jobs that start workflows, and the command lists those.`,
		Example: `  dapr scheduler export --output-file jobs.backup
  dapr scheduler export --kubernetes --output-file - | gzip > jobs.backup.gz`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if format != "json" && format != "dapr" {
				return cmdutil.FlagErrorf("--format %q is not known: use json, or dapr for Dapr's CLI", format)
			}
			return opts.useDirectly(cmd.Context(), "an export", func(s schedules.Scheduler) error {
				if format == "dapr" {
					return opts.export(cmd.Context(), s.ExportForDapr, path)
				}
				return opts.export(cmd.Context(), s.Export, path)
			})
		},
	}
	cmd.Flags().StringVarP(&path, "output-file", "o", "", "File to write, or - for standard output (required)")
	cmd.Flags().StringVar(&format, "format", "json", "Format of the file: json, or dapr to go back to Dapr")
	_ = cmd.MarkFlagRequired("output-file") // fails only for an undefined flag
	return cmd
}

func (opts *options) export(ctx context.Context, export func(context.Context, io.Writer) (int, error), path string) error {
	var content bytes.Buffer
	out := io.Writer(&content)
	if path == "-" {
		out = opts.IOStreams.Out
	}
	n, err := export(ctx, out)
	if err != nil {
		return err
	}
	if n == 0 && !opts.Kubernetes && opts.adminPort == 0 {
		opts.Status.Line(opts.IOStreams.ErrOut, cmdutil.Warning,
			"The export of the built-in scheduler is empty. For apps that run with --scheduler-host-address, add --admin-port.")
	}
	if path == "-" {
		return nil
	}
	if err := opts.keepFormer(path, content.Bytes()); err != nil {
		return err
	}
	write := atomicfile.WriteFile
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() { // a link or a device must stay one
		write = os.WriteFile
	}
	if err := write(path, content.Bytes(), 0o600); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	opts.Status.Success("Exported %s of all namespaces to %s", countOf(n), path)
	return nil
}

// keepFormer copies the export at path if the next one must not replace it.
func (opts *options) keepFormer(path string, next []byte) error {
	contents := formerbackup.NewContents(opts.Now())
	contents.AddExport(bytes.NewReader(next))
	read := func(file *os.File, former *formerbackup.Contents) error {
		former.AddExport(file)
		return nil
	}
	return formerbackup.Keep(path, contents, read, func(format string, args ...any) {
		opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Warning, format, args...)
	})
}

func newCmdImport(opts *options) *cobra.Command {
	var path, output string
	var keep bool
	cmd := &cobra.Command{
		Use:   "import",
		Short: "Read jobs and reminders from a file",
		Long: `Read the jobs and reminders of all namespaces from a file that "dapr scheduler export" has
written, with this CLI or with Dapr's. Each job keeps its progress, so it catches up on the
firings that it has missed since the export. It replaces a job of the same name.

A damaged file changes nothing. If individual jobs are invalid, the command imports the
others, names those jobs, and fails.`,
		Example: `  dapr scheduler import --input-file jobs.backup
  gunzip < jobs.backup.gz | dapr scheduler import --kubernetes --input-file -`,
		Args: cmdutil.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			backup, err := opts.read(path)
			if err != nil {
				return fmt.Errorf("--input-file %s: %w", path, err)
			}
			return opts.useDirectly(cmd.Context(), "an import", func(s schedules.Scheduler) error {
				done, err := s.Import(cmd.Context(), backup, !keep)
				return opts.report(output, done, err)
			})
		},
	}
	cmd.Flags().StringVarP(&path, "input-file", "f", "", "File to read, or - for standard input (required)")
	cmd.Flags().BoolVar(&keep, "keep-existing", false, "Leave jobs that exist as they are")
	cmdutil.TypedOutputFlag(cmd, &output, "json", "yaml")
	_ = cmd.MarkFlagRequired("input-file") // fails only for an undefined flag
	return cmd
}

func (opts *options) read(path string) (schedules.Backup, error) {
	if path == "-" {
		return schedules.Read(opts.IOStreams.In)
	}
	file, err := os.Open(path)
	if err != nil {
		return schedules.Backup{}, err
	}
	defer file.Close()
	return schedules.Read(file)
}

func (opts *options) report(output string, done schedules.Imported, err error) error {
	for _, refused := range done.Refused {
		opts.Status.Warning("Not imported: %v", refused)
	}
	summary := countOf(done.Imported)
	if done.Existing > 0 {
		summary += fmt.Sprintf(", and left out %d that existed", done.Existing)
	}
	if done.Finished > 0 {
		summary += fmt.Sprintf(", and left out %d that had no firing left", done.Finished)
	}
	switch {
	case err != nil:
		return fmt.Errorf("the import stopped after %s: %w; continue with --keep-existing", countOf(done.Imported), err)
	case len(done.Refused) > 0:
		return fmt.Errorf("imported %s; %s could not be imported", summary, countOf(len(done.Refused)))
	}
	return opts.Done(output, done.ImportResult, "Imported %s", summary)
}
