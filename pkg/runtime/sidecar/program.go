package sidecar

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/components"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// OtherProgram is the error of Main if another program must take over this process, with
// the same arguments and environment. It is daprd-all, which has more drivers.
type OtherProgram struct{ Path string }

// Error implements error.
func (o *OtherProgram) Error() string { return "the program " + o.Path + " must take over" }

// checkProgram returns an *OtherProgram if a component needs a driver that only daprd-all
// has. It returns nil if daprd-all is not installed: the sidecar then runs without the
// component, and reports it.
func checkProgram(all []resource.Resource, log *slog.Logger) error {
	for _, c := range resource.Select[*resource.Component](all) {
		spec := specOf(c)
		// Registries of other building blocks return ErrOnlyInAll in daprd-all, too.
		if slices.ContainsFunc(components.Registries, func(r components.Registry) bool { return !errors.Is(r.Check(spec), component.ErrOnlyInAll) }) {
			continue
		}
		path, err := findAll()
		if err != nil {
			return nil //nolint:nilerr // see above
		}
		telemetry.Scope(log, scopeRuntime).Info(fmt.Sprintf("%s takes over this process, because component %s needs its driver", path, spec.LogName()))
		return &OtherProgram{path}
	}
	return nil
}

// checkProgramEarly calls checkProgram with the resources on disk. That is possible before the
// ports are open, so the other program opens them, or takes those from the parent process.
// Resources from the operator are read later: load checks them, and the other program opens the
// ports again.
func checkProgramEarly(ctx context.Context, o *Options, env LookupEnv, log *slog.Logger) error {
	if o.Mode == ModeKubernetes {
		return nil
	}
	loaded, err := disk(o, env).Load(ctx)
	if err != nil {
		return nil //nolint:nilerr // Run reports it
	}
	return checkProgram(loaded.Resources, log)
}

// findAll returns the path of daprd-all, which is installed beside this program.
func findAll() (string, error) {
	self, err := os.Executable()
	if err != nil {
		return "", err
	}
	return exec.LookPath(filepath.Join(filepath.Dir(self), "daprd-all"))
}

// adviseAll adds to an error of component.ErrOnlyInAll what the user can do.
func adviseAll(err error) error {
	if _, missing := findAll(); missing != nil {
		return fmt.Errorf(`%w, which is not installed: %w; install it with "dapr init" or copy it beside daprd, and restart the app`, err, missing)
	}
	return fmt.Errorf("%w; restart the app to use it, because a running sidecar cannot change its program", err)
}
