// Package unexported gives access to unexported fields of libraries, whose drivers offer no other way to the clients
// that they have made from a component's settings.
//
// The compiler cannot check these fields, so each is declared in a package variable, and TestUnexportedFields in
// components/all checks all declarations. test/house rejects a declaration that this test would miss.
package unexported

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// An Owner returns the type at which a field's path begins, which is a pointer to a struct.
type Owner func() reflect.Type

// Type returns the owner *S.
func Type[S any]() Owner { return reflect.TypeFor[*S] }

// MadeBy returns the type of a constructor's result, which may be unexported. It calls the constructor at the first use
// of a field, and discards the result, so the constructor must not start or open anything.
func MadeBy[D any](constructor func(logger.Logger) D) Owner {
	return sync.OnceValue(func() reflect.Type {
		return reflect.TypeOf(constructor(telemetry.ForDriver(telemetry.Discard())))
	})
}

// A Field is a declared field of type T.
type Field[T any] struct{ declaration }

// Declare says that each owner has a field of type T at a path such as "metadata.TableName". A path can lead through
// structs and pointers, but not through an interface. Call it only to initialize a package variable.
func Declare[T any](path string, owners ...Owner) Field[T] {
	return Field[T]{declare(path, owners, reflect.TypeFor[T]())}
}

// Of returns the address of the field. It panics if the field was not declared for the type of owner.
func (f Field[T]) Of(owner any) *T { return f.address(owner).Interface().(*T) }

// A Map is a declared map, whose values may have an unexported type.
type Map struct{ declaration }

// DeclareMap is Declare for a map of any type.
func DeclareMap(path string, owners ...Owner) Map { return Map{declare(path, owners, nil)} }

// Clear empties the map. It panics if the map was not declared for the type of owner.
func (m Map) Clear(owner any) { m.address(owner).Elem().Clear() }

// Check returns the number of declarations in the program, and an error that names each missing field and wrong type.
func Check() (int, error) {
	var errs []error
	for _, d := range declared {
		for _, owner := range d.owners {
			errs = append(errs, d.check(owner()))
		}
	}
	return len(declared), errors.Join(errs...)
}

type declaration struct {
	path   string
	owners []Owner
	want   reflect.Type // nil stands for any map
}

// declared changes only while packages are initialized.
var declared []declaration

func declare(path string, owners []Owner, want reflect.Type) declaration {
	d := declaration{path, owners, want}
	declared = append(declared, d)
	return d
}

func (d declaration) check(owner reflect.Type) error {
	if owner.Kind() != reflect.Pointer {
		return fmt.Errorf("%s of %s: the owner is not a pointer", d.path, owner)
	}
	t := owner
	for name := range strings.SplitSeq(d.path, ".") {
		if t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		if t.Kind() != reflect.Struct {
			return fmt.Errorf("%s of %s: %s is not a struct", d.path, owner, t)
		}
		field, ok := t.FieldByName(name)
		if !ok {
			return fmt.Errorf("%s of %s: %s has no field %s", d.path, owner, t, name)
		}
		t = field.Type
	}
	switch {
	case d.want == nil && t.Kind() != reflect.Map:
		return fmt.Errorf("%s of %s: the type is %s, not a map", d.path, owner, t)
	case d.want != nil && t != d.want:
		return fmt.Errorf("%s of %s: the type is %s, not %s", d.path, owner, t, d.want)
	}
	return nil
}

func (d declaration) address(owner any) reflect.Value {
	v := reflect.ValueOf(owner)
	// Another type may have the same field today, but Check would not notice when it changes.
	if !slices.ContainsFunc(d.owners, func(o Owner) bool { return o() == v.Type() }) {
		panic(fmt.Sprintf("unexported: the field %s is not declared for %T", d.path, owner))
	}
	for name := range strings.SplitSeq(d.path, ".") {
		v = reflect.Indirect(v).FieldByName(name)
	}
	return reflect.NewAt(v.Type(), v.Addr().UnsafePointer())
}
