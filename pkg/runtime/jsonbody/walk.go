package jsonbody

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/hyperdapr/dapr/pkg/text/printable"
)

const (
	// maxUnknown limits the different unknown fields of a body, because comparing names takes time.
	maxUnknown = 1000
	// maxName is the length at which an unknown name or value is truncated, in bytes.
	maxName = 64
)

// walk compares a body with a layout.
type walk struct {
	*layout
	scanner
	ignored []Ignored
	// listed has the members of ignored, and says whether a rule has already looked at each.
	listed map[Ignored]bool
}

// within returns the error of an inner value with the next part of its path, or nil for nil.
func within(part string, e *Error) *Error {
	if e != nil && len(e.Field) < 4*maxName {
		e.Field = join(part, e.Field)
	}
	return e
}

// value passes the next value, which belongs to the field f. outer is the position of the enclosing object.
func (w *walk) value(f *field, outer int) *Error {
	switch c := w.peek(); {
	case c == '{' && f.fields != nil:
		return w.object(f, outer)
	case c == '{' && f.role == condition:
		return w.distinctKeys(f)
	case c == '[' && (f.fields != nil || f.role == condition):
		w.at++
		for i := 0; w.more(); i++ {
			if e := w.value(f, outer); e != nil {
				return within(fmt.Sprintf("[%d]", i), e)
			}
		}
	case c == '"' && f.enum != nil:
		return w.enum(f)
	default:
		w.skip()
	}
	return nil
}

func (w *walk) object(f *field, outer int) *Error {
	start := w.at
	var present uint64          // by the index in f.fields
	var unknown, empty []string // the names of unknown fields, by their values
	for w.at++; w.more(); {
		key := w.unquoted()
		i := f.index(key)
		if i < 0 {
			name, value := printable.Head(string(key), maxName), w.skip()
			if e := w.unknown(f, name, value); e != nil {
				return e
			}
			if !isEmpty(value) {
				unknown = appendNew(unknown, name)
			} else if string(value) != "null" {
				empty = appendNew(empty, name)
			}
			continue
		}
		known := f.fields[i]
		if present&(1<<i) != 0 {
			if known.role != plain || f.role == condition {
				return errRepeated(known.name)
			}
			w.ignore(Ignored{kind: repeated, in: f, name: known.name}, true)
		}
		present |= 1 << i
		if e := w.value(known, start); e != nil {
			return within(known.name, e)
		}
	}
	if unknown == nil && empty == nil {
		return nil
	}
	for i, known := range f.fields {
		if present&(1<<i) == 0 {
			if e := w.missing(known, unknown, empty, outer); e != nil {
				return e
			}
		}
	}
	return nil
}

func appendNew(names []string, name string) []string {
	if slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

func errRepeated(name string) *Error {
	return &Error{name, "appears twice, and one of its values would be ignored"}
}

// ignore lists a field once. It reports whether the rules have yet to look at it.
func (w *walk) ignore(one Ignored, judged bool) (first bool) {
	one.layout = w.layout
	before, found := w.listed[one]
	if !found {
		if w.listed == nil {
			w.listed = make(map[Ignored]bool)
		}
		w.ignored = append(w.ignored, one)
	}
	w.listed[one] = before || judged
	return judged && !before
}

// unknown applies the rules that do not depend on the other fields of the object.
func (w *walk) unknown(in *field, name string, value []byte) *Error {
	if string(value) == "null" {
		return nil
	}
	first := w.ignore(Ignored{kind: unknownField, in: in, name: name}, !isEmpty(value))
	if len(w.ignored) > maxUnknown {
		return &Error{name, fmt.Sprintf("is one of more than %d unknown fields: remove them", maxUnknown)}
	}
	if !first {
		return nil
	}
	if meant := w.endangered(in, name); meant != nil {
		return &Error{name, "is unknown: " + advise(meant, in, name)}
	}
	if in == w.root && w.isForeign(name) {
		return &Error{name, "belongs to another operation: check the method and the path"}
	}
	if in.closed || in == w.root && w.rules.Guarded && isCompound(value) {
		return &Error{name, "is unknown: " + w.adviceOrNames(in, name)}
	}
	return nil
}

// missing returns an error if one of an object's unknown fields may be meant as the absent field f.
func (w *walk) missing(f *field, unknown, empty []string, outer int) *Error {
	if f.role == content && f.fields == nil { // an empty value is data too
		unknown = slices.Concat(unknown, empty)
	}
	if f.role == plain || len(unknown) == 0 || f.operation != "" && !strings.EqualFold(f.operation, w.operationAt(outer)) {
		return nil
	}
	for _, name := range unknown {
		if resembles(name, f.name) {
			return &Error{name, "is unknown: " + advise(f, f.parent, name)}
		}
	}
	if f.needed {
		return &Error{unknown[0], fmt.Sprintf("is unknown, and %s is missing: %s", f.name, w.adviceOrNames(f.parent, unknown[0]))}
	}
	return nil
}

func (w *walk) operationAt(position int) string {
	var o struct{ Operation string }
	_ = json.Unmarshal((&scanner{w.text, position}).skip(), &o) // a decoder has accepted it
	return o.Operation
}

// distinctKeys passes an object in a condition, where a repeated key would drop a part of the condition.
func (w *walk) distinctKeys(f *field) *Error {
	seen := make(map[string]bool)
	for w.at++; w.more(); {
		key := w.unquoted()
		if seen[string(key)] {
			return errRepeated(printable.Head(string(key), maxName))
		}
		seen[string(key)] = true
		if e := w.value(f, 0); e != nil {
			return within(printable.Head(string(key), maxName), e)
		}
	}
	return nil
}

// enum checks the name of an enum's value, which protojson ignores like an unknown field.
func (w *walk) enum(f *field) *Error {
	name := printable.Head(string(w.unquoted()), maxName)
	if name == "" || f.enum.Values().ByName(protoreflect.Name(name)) != nil {
		return nil
	}
	one := Ignored{kind: unknownValue, in: f, name: name}
	matters := f.role == condition || f.parent.closed
	if matters && !slices.Contains(w.rules.Defaults, strings.ToLower(name)) {
		return &Error{"", one.problem()}
	}
	if len(w.ignored) < maxUnknown {
		w.ignore(one, true)
	}
	return nil
}
