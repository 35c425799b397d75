// Package jsonbody decodes the JSON bodies of the API, and finds the fields that decoding ignores. It rejects a body if
// that would widen a query or lose a write, and warns of the other fields.
package jsonbody

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"sync"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
)

// Rules say which ignored fields make a request invalid. A path has the JSON names of fields with dots between them,
// and no positions in lists, such as "records.values". The path of the body is "".
//
// An unknown field with an empty value is never taken for a condition, and one with null does not even get a warning.
type Rules struct {
	// Conditions are the paths of fields that restrict an operation. A field that resembles one is rejected anywhere in
	// the body, and so is a repeated key in one.
	Conditions []string
	// Needed are the paths of fields without which an operation does nothing useful. An object that lacks one must
	// have no unknown field, and the name must not appear in another object.
	Needed []string
	// NeededFor has more paths like Needed, each with the "operation" of a transaction that needs it. That field is
	// two levels above.
	NeededFor map[string]string
	// Content is like Needed for optional fields, so only an unknown field that resembles the missing one is rejected.
	Content []string
	// Closed are the paths of objects that must have no unknown field.
	Closed []string
	// Guarded rejects an unknown object or array at the top of the body, because it may be a condition.
	Guarded bool
	// Foreign are the names of fields that show that the request is meant for another operation.
	Foreign []string
	// Accepted are the paths of fields that the decoded types lack, but that SDKs send or that the handler reads itself.
	Accepted []string
	// Defaults are words that mean the default of an enum. In a condition or a closed object, other unknown values are
	// rejected.
	Defaults []string
}

// With adds the Conditions, Needed, Content and Closed of inner, whose paths begin at the field with the given path.
func (r Rules) With(path string, inner Rules) Rules {
	below := func(paths []string) (all []string) {
		for _, p := range paths {
			all = append(all, join(path, p))
		}
		return all
	}
	r.Conditions = slices.Concat(r.Conditions, below(inner.Conditions))
	r.Needed = slices.Concat(r.Needed, below(inner.Needed))
	r.Content = slices.Concat(r.Content, below(inner.Content))
	r.Closed = slices.Concat(r.Closed, below(inner.Closed))
	return r
}

// Form describes the body of one kind of request. It is safe for concurrent use.
type Form struct {
	layout func() *layout
}

// New returns the form of a body that is decoded into the types of all samples. A sample is a protobuf message for
// protojson, or a value for encoding/json. The first use panics if the rules have a path that no sample has.
func New(rules Rules, samples ...any) *Form {
	return &Form{sync.OnceValue(func() *layout { return newLayout(rules, samples) })}
}

// Of returns a target for Unmarshal and httpapi.DecodeJSON that decodes into v, and applies the form.
func (f *Form) Of(v any) any { return target{f, v} }

type target struct {
	form  *Form
	value any
}

// Unmarshal is json.Unmarshal for the body of a request. v is a pointer, or a result of Form.Of. The error comes from
// encoding/json, or is an *Error.
func Unmarshal(r *http.Request, body []byte, v any) error {
	t, hasForm := v.(target)
	if !hasForm {
		t = target{warnerOf(r).formOf(reflect.TypeOf(v)), v}
	}
	if err := json.Unmarshal(body, t.value); err != nil || t.form == nil {
		return err
	}
	return t.form.CheckBody(r, body)
}

// CheckBody is Check for the body of a request. It passes the ignored fields to the Warner of the request's context.
func (f *Form) CheckBody(r *http.Request, body []byte) error {
	ignored, err := f.Check(body)
	warnOf(r, ignored)
	return err
}

// Check returns the ignored fields of a body that a decoder has accepted, or an *Error.
func (f *Form) Check(body []byte) ([]Ignored, error) {
	w := walk{layout: f.layout(), scanner: scanner{text: body}}
	if err := w.value(w.root, 0); err != nil {
		return nil, err
	}
	return w.ignored, nil
}

// Error is a field that must not be ignored.
type Error struct {
	// Field is its place, such as "queries[2].filters". Long names are truncated.
	Field string
	// Problem continues a sentence that begins with the field.
	Problem string
}

// Error implements error.
func (e *Error) Error() string { return fmt.Sprintf("the field %.200q %s", e.Field, e.Problem) }

// Malformed returns the API error for a body that cannot be decoded.
func Malformed(err error) *apierror.Error {
	e := apierror.New("ERR_MALFORMED_REQUEST", http.StatusBadRequest, codes.InvalidArgument, "failed deserializing HTTP body: %w", err)
	if field, ok := err.(*Error); ok { //nolint:errorlint // this package does not wrap it
		return e.WithField(field.Field, field.Problem)
	}
	return e
}
