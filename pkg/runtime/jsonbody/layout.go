package jsonbody

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// layout is the tree of a form's fields, with its rules applied.
type layout struct {
	rules Rules
	root  *field
	// all lists the fields below root.
	all []*field
}

// role says what the loss of a field means. A needed field is content, unless it is a condition.
type role int

const (
	plain role = iota
	content
	condition
)

// field is a field of an object or, without a difference, of each object in a list.
type field struct {
	name, path string
	// protoName is another spelling. With anyCase, the decoder ignores the case of name.
	protoName string
	anyCase   bool
	parent    *field
	// fields is empty for a value whose keys are the user's.
	fields []*field
	enum   protoreflect.EnumDescriptor

	role role
	// operation limits needed to one kind of operation in a transaction.
	needed    bool
	operation string
	closed    bool
	inURL     bool
}

func newLayout(rules Rules, samples []any) *layout {
	l := &layout{rules: rules, root: new(field)}
	for _, sample := range samples {
		if m, ok := sample.(proto.Message); ok {
			l.addMessage(l.root, m.ProtoReflect().Descriptor(), nil)
		} else {
			l.addType(l.root, reflect.TypeOf(sample), nil)
		}
	}
	for _, path := range rules.Accepted {
		dot := strings.LastIndex(path, ".")
		l.child(l.find(path[:max(dot, 0)]), path[dot+1:]).anyCase = true
	}
	for _, path := range rules.Content {
		l.find(path).role = content
	}
	for path, operation := range rules.NeededFor {
		l.find(path).operation = operation
	}
	for _, path := range slices.AppendSeq(slices.Clone(rules.Needed), maps.Keys(rules.NeededFor)) {
		f := l.find(path)
		f.role, f.needed = content, true
	}
	for _, path := range rules.Conditions {
		l.find(path).role = condition
	}
	for _, path := range rules.Closed {
		l.find(path).closed = true
	}
	return l
}

func (l *layout) find(path string) *field {
	if path == "" {
		return l.root
	}
	i := slices.IndexFunc(l.all, func(f *field) bool { return f.path == path })
	if i < 0 {
		panic("jsonbody: the rules have the unknown path " + path)
	}
	return l.all[i]
}

// child returns the field of parent with a name, and adds it if necessary.
func (l *layout) child(parent *field, name string) *field {
	if i := slices.IndexFunc(parent.fields, func(f *field) bool { return f.name == name }); i >= 0 {
		return parent.fields[i]
	}
	f := &field{name: name, path: join(parent.path, name), parent: parent}
	parent.fields, l.all = append(parent.fields, f), append(l.all, f)
	return f
}

func join(path, rest string) string {
	if path == "" || rest == "" || rest[0] == '[' {
		return path + rest
	}
	return path + "." + rest
}

// addType adds the fields that encoding/json reads. above are the enclosing types, which end a recursion.
func (l *layout) addType(to *field, t reflect.Type, above []reflect.Type) {
	if reflect.PointerTo(t).Implements(reflect.TypeFor[json.Unmarshaler]()) || slices.Contains(above, t) {
		return
	}
	above = append(above, t)
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array:
		l.addType(to, t.Elem(), above)
	case reflect.Struct:
		for declared := range t.Fields() {
			name, _, _ := strings.Cut(declared.Tag.Get("json"), ",")
			if declared.Anonymous && name == "" {
				l.addType(to, declared.Type, above)
			} else if declared.IsExported() && name != "-" {
				f := l.child(to, cmp.Or(name, declared.Name))
				f.anyCase = true
				l.addType(f, declared.Type, above)
			}
		}
	}
}

// addMessage adds the fields that protojson reads. The well-known types have their own JSON, such as any object.
func (l *layout) addMessage(to *field, m protoreflect.MessageDescriptor, above []protoreflect.FullName) {
	if m.FullName().Parent() == "google.protobuf" || m.IsMapEntry() || slices.Contains(above, m.FullName()) {
		return
	}
	for i := range m.Fields().Len() {
		declared := m.Fields().Get(i)
		f := l.child(to, declared.JSONName())
		f.protoName, f.enum = declared.TextName(), declared.Enum()
		if inner := declared.Message(); inner != nil {
			l.addMessage(f, inner, append(above, m.FullName()))
		}
	}
}

// index returns the position in fields of the one that a key sets, or -1.
func (f *field) index(key []byte) int {
	for i, known := range f.fields {
		if string(key) == known.name || known.protoName != "" && string(key) == known.protoName {
			return i
		}
	}
	name := string(key)
	return slices.IndexFunc(f.fields, func(known *field) bool { return known.anyCase && strings.EqualFold(name, known.name) })
}
