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
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/nameresolution"
	"github.com/hyperdapr/dapr/pkg/drivers"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/valuecheck"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// OtherProgram is the error of Main if another program must take over this process, with
// the same arguments and environment. It is daprd-all, which has more drivers.
type OtherProgram struct{ Path string }

// Error implements error.
func (o *OtherProgram) Error() string { return "the program " + o.Path + " must take over" }

// checkProgram returns an *OtherProgram if a component or the name resolution needs a driver that only
// daprd-all has. It returns nil if daprd-all is not installed: the sidecar then reports the missing driver.
func checkProgram(loaded resource.Loaded, log *slog.Logger) error {
	user := needsAll(loaded)
	if user == "" {
		return nil
	}
	path, err := findAll()
	if err != nil {
		return nil //nolint:nilerr // see above
	}
	telemetry.Scope(log, scopeRuntime).Info(fmt.Sprintf("%s takes over this process, because %s needs its driver", path, user))
	return &OtherProgram{path}
}

// needsAll names something whose driver is in daprd-all and not in this program, or returns "".
func needsAll(loaded resource.Loaded) string {
	for _, c := range resource.Select[*resource.Component](loaded.Resources) {
		spec := specOf(c)
		// Registries of other building blocks return ErrOnlyInAll in daprd-all, too.
		if !slices.ContainsFunc(drivers.Registries, func(r drivers.Registry) bool { return !errors.Is(r.Check(spec), component.ErrOnlyInAll) }) {
			return "component " + spec.LogName()
		}
	}
	if c := loaded.Configuration; c != nil && resolverNeedsAll(c.Spec.NameResolution.Component) {
		return "the name resolution " + c.Spec.NameResolution.Component
	}
	return ""
}

// resolverNeedsAll ignores the version, so that daprd-all reports a wrong one instead of starting itself again.
func resolverNeedsAll(name string) bool {
	return valuecheck.ResolverOnlyInAll(name) && nameresolution.Drivers.Check(component.Spec{Type: "nameresolution." + strings.ToLower(name)}) != nil
}

// checkProgramEarly calls checkProgram with the resources on disk. That is possible before the
// ports are open, so the other program opens them, or takes those from the parent process.
// Resources from the operator are read later: load checks them, and the other program opens the
// ports again.
func checkProgramEarly(ctx context.Context, o *Options, env LookupEnv, log *slog.Logger) error {
	if o.Mode == ModeKubernetes {
		return nil
	}
	loaded, err := disk(o, withOwnVariables(env, o, nil)).Load(ctx)
	if err != nil {
		return nil //nolint:nilerr // Run reports it
	}
	return checkProgram(loaded, log)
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
