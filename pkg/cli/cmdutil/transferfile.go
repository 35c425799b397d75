package cmdutil

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

// This file opens the files of the export and import commands, and prints the progress of a long transfer.

// StandardStream is the path that stands for standard input or standard output.
const StandardStream = "-"

// progressInterval is the time between two lines of progress.
const progressInterval = 2 * time.Second

// OutputFileFlag defines the required flag --output-file.
func OutputFileFlag(cmd *cobra.Command, path *string) {
	cmd.Flags().StringVarP(path, "output-file", "o", "", "File to write, or - for standard output (required)")
	_ = cmd.MarkFlagRequired("output-file") // fails only for an undefined flag
}

// InputFileFlag defines the required flag --input-file.
func InputFileFlag(cmd *cobra.Command, path *string) {
	cmd.Flags().StringVarP(path, "input-file", "f", "", "File to read, or - for standard input (required)")
	_ = cmd.MarkFlagRequired("input-file") // fails only for an undefined flag
}

// CheckOutputFile rejects an --output-file that is empty or a terminal.
func CheckOutputFile(streams *iostreams.IOStreams, path string) error {
	if path == "" || path == StandardStream && streams.IsStdoutTTY() {
		return FlagErrorf("--output-file must name a file, or be - with standard output redirected")
	}
	return nil
}

// WriteOutput calls fill with the --output-file. It replaces a regular file only after fill has succeeded, and only the user
// can read the new file.
func WriteOutput(streams *iostreams.IOStreams, path string, fill func(io.Writer) error) error {
	if path == StandardStream {
		return fill(streams.Out)
	}
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() { // a pipe or a device must stay one
		file, err := os.OpenFile(path, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return errors.Join(fill(file), file.Close())
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	if err := atomicfile.RemoveUnfinished(path); err != nil { // a killed export has left it
		return err
	}
	return atomicfile.WriteStream(path, fill, 0o600)
}

// ReadInput calls use with the --input-file.
func ReadInput(streams *iostreams.IOStreams, path string, use func(io.Reader) error) error {
	if path == StandardStream {
		if streams.IsStdinTTY() {
			return FlagErrorf("--input-file is -, but standard input is a terminal")
		}
		return use(streams.In)
	}
	file, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("--input-file: %w", err)
	}
	defer file.Close()
	return use(file)
}

// ShowProgress prints the result of describe to standard error every two seconds until stop is called, also when the
// work stands still. It calls describe from another goroutine.
func ShowProgress(f *Factory, describe func() string) (stop func()) {
	ticker := time.NewTicker(progressInterval)
	done := make(chan struct{})
	var printer sync.WaitGroup
	printer.Go(func() {
		for {
			select {
			case <-ticker.C:
				f.Status.Line(f.IOStreams.ErrOut, Pending, describe())
			case <-done:
				return
			}
		}
	})
	return func() {
		ticker.Stop()
		close(done)
		printer.Wait()
	}
}
