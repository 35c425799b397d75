// Package cmdutil has what all commands share: the Factory with their
// dependencies, status lines, tables, JSON and YAML output, and the errors that
// become exit codes.
package cmdutil

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/environment"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/install"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
)

// Factory holds the dependencies of the commands; tests replace them. Those that
// are slow or can fail are functions, which commands call once flags are parsed.
type Factory struct {
	IOStreams *iostreams.IOStreams
	Env       Env

	// LogAsJSON and RuntimePath are set by flags that every command has.
	LogAsJSON   bool
	RuntimePath string
	Target

	// Layout returns the runtime directory: below --runtime-path, else below
	// DAPR_RUNTIME_PATH, else below the home directory.
	Layout func() (layout.Layout, error)
	// TakeSignals returns the signals that ask the program to end, and leaves it to
	// the caller to handle them. Unless a command calls it, the first signal cancels
	// the command's context and the second ends the program.
	TakeSignals func() <-chan os.Signal
	// Executable returns the path of the running CLI, with links resolved.
	Executable func() (string, error)
	// Programs returns where the runtime's programs are installed from.
	Programs func() (install.Source, error)
	// Cluster returns a client of the cluster that the Target and the environment choose. It sends no request, except
	// the one that verifies the cluster of an Environment.
	Cluster func() (*kubernetes.Client, error)
	// OpenEnvironment returns any environment of the command's project, with a client of its verified cluster. It works
	// without -e too. The root command sets it.
	OpenEnvironment func(ctx context.Context, name string) (*environment.Environment, error)
	// Now returns the current time.
	Now func() time.Time
	// Status prints status lines.
	Status *Printer
}

// NewFactory returns a Factory with the real dependencies.
func NewFactory(env Env, streams *iostreams.IOStreams) *Factory {
	f := &Factory{
		IOStreams:  streams,
		Env:        env,
		Executable: executable,
		Now:        time.Now,
		// root.Main replaces it: only a program receives signals.
		TakeSignals: func() <-chan os.Signal { return nil },
	}
	f.Programs = f.programs
	f.Layout = f.layout
	f.Cluster = f.cluster
	f.Status = NewPrinter(streams, func() time.Time { return f.Now() }, func() bool { return f.LogAsJSON })
	return f
}

func (f *Factory) programs() (install.Source, error) {
	path, err := f.Executable()
	if err != nil {
		return install.Source{}, err
	}
	return install.NewSource(path), nil
}

func (f *Factory) layout() (layout.Layout, error) {
	parent := f.RuntimePath
	if parent == "" {
		parent = f.Env.Get("DAPR_RUNTIME_PATH")
	}
	if parent == "" {
		var name string
		if parent, name = f.Env.Home(); parent == "" {
			return layout.Layout{}, fmt.Errorf("%w: the environment variable %s is not set; set it, or use --runtime-path DIR", ErrNoHome, name)
		}
	}
	parent, err := filepath.Abs(parent)
	if err != nil {
		return layout.Layout{}, fmt.Errorf("runtime path: %w", err)
	}
	if info, err := os.Stat(parent); err == nil && !info.IsDir() {
		return layout.Layout{}, fmt.Errorf("runtime path %s is not a directory; choose a directory with --runtime-path", parent)
	} else if err != nil && !errors.Is(err, os.ErrNotExist) {
		return layout.Layout{}, fmt.Errorf("runtime path: %w", err)
	}
	return layout.Layout{Root: filepath.Join(parent, layout.FolderName)}.FindRegistry(), nil
}

// RunFile returns the run file with the path that the user gave: a file, a directory, or "-".
func (f *Factory) RunFile(path string) runfile.Source {
	home, _ := f.Env.Home()
	return runfile.Source{Path: path, Home: home, Stdin: f.IOStreams.In, Env: f.Env}
}

// executable resolves links: the CLI may have been started through a link, but
// the other programs are beside the real file.
func executable() (string, error) {
	path, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find the file of this program: %w", err)
	}
	return filepath.EvalSymlinks(path)
}

// Daprd returns the sidecar's program. It installs the runtime first if needed, and says so with info.
func (f *Factory) Daprd(ctx context.Context, l layout.Layout, info func(format string, args ...any)) (string, error) {
	source, err := f.Programs()
	if err != nil {
		return "", err
	}
	if !layout.Exists(l.Inventory()) { // borrowed programs do not bring the default components
		if _, err := install.Init(ctx, l, source, install.InitOptions{CommonDrivers: true}); err != nil {
			return "", err
		}
		info("Installed the runtime in %s", l.Root)
	}
	return install.FindDaprd(ctx, l, source)
}
