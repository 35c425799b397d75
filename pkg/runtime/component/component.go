// Package component manages the components of building blocks. A Registry lists
// the compiled-in drivers. A Set opens, replaces and closes components.
package component

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"sort"
	"strings"

	"github.com/dapr/components-contrib/metadata"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Spec describes a component to its building block. Its secrets, environment
// variables and templates are resolved.
type Spec = resource.ResolvedComponent

// Factory returns a new driver that is not connected yet.
type Factory[T any] func(*slog.Logger) T

// Registry maps component types to drivers. Call Register only from init
// functions: it must not run at the same time as the other methods.
type Registry[T any] struct {
	// Settings are the names that the building block itself reads from the metadata of
	// its components.
	Settings []string

	factories map[string]Factory[T]
	obedient  map[string]bool
	pluggable func(Spec, *slog.Logger) T
}

// ErrOnlyInAll is wrapped by the error of Check if the program daprd-all has the driver.
var ErrOnlyInAll = errors.New("only the program daprd-all has a driver")

// Register adds the driver of a component type. Without versions, the driver is
// for version v1. Register panics if the type already has a driver.
func (r *Registry[T]) Register(typ string, f Factory[T], versions ...string) {
	if len(versions) == 0 {
		versions = []string{"v1"}
	}
	if r.factories == nil {
		r.factories = make(map[string]Factory[T])
	}
	for _, v := range versions {
		if _, dup := r.factories[key(typ, v)]; dup {
			panic("component: driver registered twice: " + key(typ, v))
		}
		r.factories[key(typ, v)] = f
	}
}

// ObeyContext says that the drivers of these types return soon after their context has
// ended. Other drivers run in goroutines of their own, so that a driver that waits for
// its server does not block the caller. test/stores tests the drivers.
func (r *Registry[T]) ObeyContext(types ...string) {
	if r.obedient == nil {
		r.obedient = make(map[string]bool)
	}
	for _, t := range types {
		r.obedient[t] = true
	}
}

// ObeysContext reports whether ObeyContext was called for the component's type, or whether the
// component is pluggable.
func (r *Registry[T]) ObeysContext(s Spec) bool {
	return r.obedient[catalog.Canonical(s.Type)] || r.factories[key(s.Type, s.Version)] == nil
}

// RegisterPluggable adds the driver of pluggable components, which are programs of their own. Their types
// are not known here, so the driver gets every type that no other driver has. It must obey its context.
func (r *Registry[T]) RegisterPluggable(f func(Spec, *slog.Logger) T) { r.pluggable = f }

// New returns a new driver for the component. It fails for an unknown type or version, or a protective setting that the
// driver ignores. A dry run that the driver does not support gives dryrun.ErrStopped.
func (r *Registry[T]) New(s Spec, l *slog.Logger) (T, error) {
	if err := r.Check(s); err != nil {
		var zero T
		return zero, err
	}
	switch f := r.factories[key(s.Type, s.Version)]; {
	case s.DryRun && (f == nil || !dryrun.Supports(s.Type)):
		var zero T
		return zero, dryrun.ErrStopped
	case f != nil:
		return f(l), nil
	}
	return r.pluggable(s, l), nil
}

// Check returns an error if there is no driver for the component's type and
// version. The error suggests a type or a version, or wraps ErrOnlyInAll. Check also
// refuses a setting that protects data, and that the driver does not follow.
func (r *Registry[T]) Check(s Spec) error {
	if err := catalog.CheckProtections(s.Type, s.Metadata); err != nil {
		return fmt.Errorf("component %s: %w", s.Name, err)
	}
	if _, ok := r.factories[key(s.Type, s.Version)]; ok {
		return nil
	}
	if known := catalog.Find(s.Type, s.Version); known != nil && known.OnlyInAll {
		return fmt.Errorf("component %s: %w for type %s", s.Name, ErrOnlyInAll, s.Type)
	}
	unknown := catalog.Unknown(s.Type, s.Version, r.Types()...)
	if r.canBePluggable(s, unknown.Likely) {
		return nil
	}
	return fmt.Errorf("component %s: %w", s.Name, unknown)
}

// canBePluggable reports whether a component without a driver can be pluggable. Its program may start later, so
// a directory for sockets is enough, unless the type looks like a misspelled one. Without the directory, the
// component is left out: it may be of a type that only Dapr has.
func (r *Registry[T]) canBePluggable(s Spec, likely string) bool {
	if r.pluggable == nil || s.Sockets == nil || strings.EqualFold(likely, s.Type) {
		return false
	}
	return likely == "" && s.Sockets.Exist() || s.Sockets.Chosen || s.Sockets.Find(s.Type) != ""
}

// Open returns a new driver after connect has succeeded. what is the kind of the component in errors, such as
// "lock store". connect gets the name and the settings for the driver, which may change them.
func Open[T io.Closer](r *Registry[T], s Spec, log *slog.Logger, what string, connect func(driver T, base metadata.Base) error) (T, error) {
	driver, err := r.New(s, DriverLog(log, s))
	if err != nil {
		return driver, err
	}
	if err := connect(driver, metadata.Base{Name: s.Name, Properties: maps.Clone(s.Metadata)}); err != nil {
		CloseFailed(driver)
		return driver, fmt.Errorf("open %s %s: %w", what, s.LogName(), err)
	}
	return driver, nil
}

// DriverLog returns the log for the driver of a component. It hides the component's secrets.
func DriverLog(l *slog.Logger, s Spec) *slog.Logger {
	return s.Hider().Log(telemetry.Scope(l, "dapr.contrib").With("component", s.LogName()))
}

// CloseFailed closes a driver whose Init failed, because it can have connections
// already. Some drivers panic then.
func CloseFailed(driver io.Closer) {
	defer func() { _ = recover() }()
	_ = driver.Close() // the error of Init says more
}

func key(typ, version string) string {
	if version == "" {
		version = "v1"
	}
	return catalog.Canonical(typ) + "/" + strings.ToLower(version)
}

// Types returns the registered drivers as "type/version", sorted.
func (r *Registry[T]) Types() []string {
	types := make([]string, 0, len(r.factories))
	for t := range r.factories {
		types = append(types, t)
	}
	sort.Strings(types)
	return types
}
