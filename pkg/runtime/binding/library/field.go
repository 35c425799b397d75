package library

import "reflect"

// field returns the address of a private field of a struct of the library, which has no other way to the client
// that it has made from the settings. It panics if the field has changed, which the test of its driver notices.
func field[T any](of any, name string) *T {
	v := reflect.ValueOf(of).Elem().FieldByName(name)
	return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Interface().(*T)
}
