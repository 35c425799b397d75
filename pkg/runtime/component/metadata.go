package component

import (
	"log/slog"
	"reflect"
	"slices"
	"strings"

	"github.com/dapr/components-contrib/metadata"
)

// MetadataNames returns the names that the driver and the building block read from the component's
// spec.metadata. It does not connect the driver. The package catalog has these names, so that
// nobody needs a driver to check a component.
func (r *Registry[T]) MetadataNames(s Spec) []string {
	driver, err := r.New(s, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil
	}
	describer, ok := any(driver).(interface{ GetComponentMetadata() metadata.MetadataMap })
	if !ok {
		return nil
	}
	var names []string
	for name, field := range describer.GetComponentMetadata() {
		name = strings.ToLower(name[:1]) + name[1:] // some are the names of Go fields
		names = append(append(names, name), field.Aliases...)
	}
	names = append(names, r.Settings...)
	slices.Sort(names)
	return slices.Compact(names)
}

// DriverPackage returns the import path of the package that has the component's driver, or "".
func (r *Registry[T]) DriverPackage(s Spec) string {
	driver, err := r.New(s, slog.New(slog.DiscardHandler))
	if err != nil {
		return ""
	}
	return reflect.Indirect(reflect.ValueOf(driver)).Type().PkgPath()
}
