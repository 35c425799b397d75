package deploy

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// writeEdits asks for each of the files that the builds need, and writes them once the user has agreed to all.
func (opts *options) writeEdits(project *mapping.Project) error {
	if len(project.Edits) == 0 {
		return nil
	}
	var questions strings.Builder
	for _, edit := range project.Edits {
		questions.WriteString("\n  " + printable.Line(edit.Question))
	}
	switch {
	case opts.dryRun:
		return printable.KeepLines(fmt.Errorf("a dry run writes no files, but the builds need some. To answer these questions without a deployment, run the command with --export:%s", &questions))
	case !opts.yes && !opts.IOStreams.IsStdinTTY():
		return printable.KeepLines(fmt.Errorf("there is no terminal to answer these questions, so add --yes if you agree:%s", &questions))
	}
	for _, edit := range project.Edits {
		yes, err := ui{opts.Status, &opts.target}.Confirm(edit.Question)
		if err != nil {
			return err
		}
		if !yes {
			return fmt.Errorf("nothing was changed: write %s yourself, or name a finished image in containerImage", edit.Path)
		}
	}
	for _, edit := range project.Edits {
		if err := appendLines(edit.Path, edit.Text); err != nil {
			return err
		}
	}
	return nil
}

// appendLines creates a file, or adds to it with the line ending that it has.
func appendLines(path, lines string) error {
	before, err := textfile.ReadRaw(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(before) > 0 && before[len(before)-1] != '\n' {
		lines = "\n" + lines
	}
	if strings.Contains(string(before), "\r\n") {
		lines = strings.ReplaceAll(lines, "\n", "\r\n")
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	_, err = file.WriteString(lines)
	return errors.Join(err, file.Close())
}
