// Package logoutput has the flags that say where the sidecar and the control plane write their logs, and opens these outputs.
package logoutput

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/spf13/pflag"
	"gopkg.in/natefinch/lumberjack.v2"

	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/pkg/text/spelling"
)

// The outputs that are not files.
const stdoutName, stderrName = "stdout", "stderr"

// maxNumber limits the numbers of rotation, so that neither the size in bytes nor the age in nanoseconds overflows.
const maxNumber = 100_000

// Flags are the values of the flags. The zero value writes to the standard output.
type Flags struct {
	// File is the flag --log-file.
	File string
	// TimeFormat is a layout for telemetry.LogOptions.
	TimeFormat string

	outputs                     string
	maxSize, maxBackups, maxAge number
	compression                 compression
}

// Define adds the flags to a set.
func (f *Flags) Define(fs *pflag.FlagSet) {
	fs.StringVar(&f.File, "log-file", "", "append the log to this file in place of the standard output")
	fs.StringVar(&f.outputs, "log-outputs", "", "where the log goes, beside --log-file: stdout, stderr or files, separated by commas")
	fs.Var(&f.maxSize, "log-file-max-size", "rotate a log file at this size in MiB; 100 if only other flags of rotation are set")
	fs.Var(&f.maxBackups, "log-file-max-backups", "number of rotated log files to keep; 0 keeps all")
	fs.Var(&f.maxAge, "log-file-max-age", "days to keep a rotated log file; 0 keeps it forever")
	fs.Var(&f.compression, "log-file-compression", "compression of rotated log files: none or gzip")
	fs.StringVar(&f.TimeFormat, "log-timestamp-format", "", "Go layout of the time in the log, such as 15:04:05.000; the default is RFC 3339 with nanoseconds")
}

// Warnings names the flags that have no effect.
func (f *Flags) Warnings() []string {
	if f.rotates() && !slices.ContainsFunc(f.names(), isFile) {
		return []string{"the flags for the rotation of log files have no effect without a file: name one with --log-file or --log-outputs"}
	}
	return nil
}

func (f *Flags) rotates() bool {
	return f.maxSize > 0 || f.maxBackups > 0 || f.maxAge > 0 || f.compression == gzip
}

func isFile(name string) bool { return name != stdoutName && name != stderrName }

// names returns each output once. Files have absolute paths, so that two spellings do not rotate the same file.
func (f *Flags) names() (all []string) {
	add := func(name string, file bool) {
		if path, err := filepath.Abs(name); file && err == nil {
			name = path
		}
		if !slices.Contains(all, name) {
			all = append(all, name)
		}
	}
	if f.File != "" {
		add(f.File, true)
	}
	for _, name := range spelling.List(f.outputs) {
		add(name, isFile(name))
	}
	if len(all) == 0 {
		return []string{stdoutName}
	}
	return all
}

// Open returns a writer to all outputs. Its Close closes the files.
func (f *Flags) Open(stdout, stderr io.Writer) (io.WriteCloser, error) {
	all := new(outputs)
	for _, name := range f.names() {
		switch name {
		case stdoutName:
			all.writers = append(all.writers, stdout)
		case stderrName:
			all.writers = append(all.writers, stderr)
		default:
			file, err := f.openFile(name)
			if err != nil {
				return nil, errors.Join(err, all.Close())
			}
			all.writers, all.files = append(all.writers, file), append(all.files, file)
		}
	}
	return all, nil
}

func (f *Flags) openFile(path string) (io.WriteCloser, error) {
	// lumberjack would open the file only for the first line, when nobody sees an error.
	file, err := telemetry.OpenLogFile(path)
	switch {
	case err != nil && f.outputs != "":
		return nil, fmt.Errorf("--log-outputs or %w", err)
	case err != nil:
		return nil, err
	case !f.rotates():
		return file, nil
	}
	rotated := &lumberjack.Logger{
		Filename: path, MaxSize: int(f.maxSize), MaxBackups: int(f.maxBackups), MaxAge: int(f.maxAge), Compress: f.compression == gzip,
	}
	return rotated, file.Close()
}

// outputs differs from io.MultiWriter in that an output which fails, such as a full disk, does not silence the others.
type outputs struct {
	writers []io.Writer
	files   []io.Closer
}

func (o *outputs) Write(line []byte) (n int, err error) {
	for _, w := range o.writers {
		_, failure := w.Write(line)
		err = errors.Join(err, failure)
	}
	return len(line), err
}

func (o *outputs) Close() (err error) {
	for _, file := range o.files {
		err = errors.Join(err, file.Close())
	}
	return err
}

// number is a flag from 0 to maxNumber. Templates pass an empty value for 0.
type number int

func (n *number) String() string { return strconv.Itoa(int(*n)) }
func (*number) Type() string     { return "int" }

func (n *number) Set(s string) error {
	value, err := strconv.Atoi(s)
	if s != "" && (err != nil || value < 0 || value > maxNumber) {
		return fmt.Errorf("must be a whole number from 0 to %d, without a unit", maxNumber)
	}
	*n = number(value)
	return nil
}

type compression string

const gzip compression = "gzip"

func (c *compression) String() string { return string(*c) }
func (*compression) Type() string     { return "string" }

func (c *compression) Set(s string) error {
	if s != "" && s != "none" && compression(s) != gzip {
		return errors.New("must be none or gzip")
	}
	*c = compression(s)
	return nil
}
