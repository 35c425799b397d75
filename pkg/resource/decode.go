package resource

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// decoder decodes one document and collects all mistakes. The strict mode of yaml.v3
// reports neither the path of a field nor the name that was probably meant.
type decoder struct {
	header *Header
	root   reflect.Type
	// document is the whole resource. It is nil for other files.
	document *yaml.Node
	errs     []*Error
}

// maxMistakes limits the errors and warnings about one document.
const maxMistakes = 100

// decode fills r from a document.
func decode(file string, n *yaml.Node, r Resource) []*Error {
	v := reflect.ValueOf(r).Elem()
	d := &decoder{header: r.Head(), root: v.Type(), document: n}
	d.header.Source, d.header.lines = Source{File: file, Line: n.Line}, make(map[string]int)
	d.value(n, v, "")
	if _, ok := r.(*Configuration); !ok { // the file of a Configuration may omit the name
		d.require("metadata.name", r.Head().Name() != "")
	}
	r.validate(d)
	return d.errs
}

// typedSpec decodes the spec of a kind whose field Spec is a map, into the struct that to points to.
func (d *decoder) typedSpec(to any) {
	for _, field := range pairs(followAlias(d.document)) {
		if strings.EqualFold(field.key.Value, "spec") {
			d.value(field.value, reflect.ValueOf(to).Elem(), "spec")
		}
	}
}

// problem reports a mistake in a field.
func (d *decoder) problem(field, format string, args ...any) {
	for _, e := range d.errs {
		if !e.Harmless && (e.Field == field || strings.HasPrefix(field, e.Field+".") || strings.HasPrefix(field, e.Field+"[")) {
			return // the first mistake is the cause of this one
		}
	}
	d.fail(d.header.At(field).Line, field, format, args...)
}

// warn reports a harmless mistake in a field, unless the field has an error.
func (d *decoder) warn(field, format string, args ...any) {
	before := len(d.errs)
	d.problem(field, format, args...)
	if len(d.errs) > before && before < maxMistakes {
		d.errs[before].Harmless = true
	}
}

// harmless turns the mistakes in a field into warnings.
func (d *decoder) harmless(field string) {
	for _, e := range d.errs {
		e.Harmless = e.Harmless || e.Field == field
	}
}

// require reports a missing field, or turns the typo that explains it into an error.
func (d *decoder) require(field string, present bool) {
	if present {
		return
	}
	typos := d.typosOf(field)
	for _, typo := range typos {
		typo.Harmless = false
	}
	if len(typos) == 0 {
		d.problem(field, "missing")
	}
}

// oneOf reports a value that is not allowed. It ignores case and empty values.
func (d *decoder) oneOf(field, value string, allowed ...string) {
	same := func(a string) bool { return strings.EqualFold(a, value) }
	if value == "" || slices.ContainsFunc(allowed, same) {
		return
	}
	d.problem(field, "%q is not one of %s%s", value, strings.Join(allowed, ", "), nearest.Hint(value, allowed))
}

func (d *decoder) fail(line int, field, format string, args ...any) {
	e := &Error{File: d.header.Source.File, Line: line}
	switch {
	case len(d.errs) < maxMistakes:
		e.Field, e.Message = field, fmt.Sprintf(format, args...)
	case len(d.errs) == maxMistakes:
		e.Message = fmt.Sprintf("the document has more than %d mistakes; the rest is not checked", maxMistakes)
	default:
		return
	}
	d.errs = append(d.errs, e)
}

func (d *decoder) value(n *yaml.Node, v reflect.Value, path string) {
	n = followAlias(n)
	if n.ShortTag() == "!!null" || len(d.errs) > maxMistakes {
		return
	}
	if u, ok := v.Addr().Interface().(yaml.Unmarshaler); ok {
		if err := u.UnmarshalYAML(n); err != nil {
			d.fail(n.Line, path, "%s", err)
		}
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		d.value(n, v.Elem(), path)
		// Some programs write empty values for fields that are not set, such as
		// secretKeyRef: {name: "", key: ""}.
		if v.Elem().Kind() == reflect.Struct && v.Elem().IsZero() {
			v.SetZero()
		}
	case reflect.Struct:
		if p, ok := v.Addr().Interface().(*NameValuePair); ok && strings.Contains(path, ".headers[") && p.parse(n.Value) {
			return
		}
		d.structure(n, v, path)
	case reflect.Map:
		d.mapping(n, v, path)
	case reflect.Slice:
		d.sequence(n, v, path)
	case reflect.Interface:
		d.scalar(n, v, path)
	case reflect.String:
		// Numbers and booleans without quotes are strings, too.
		if n.Kind == yaml.ScalarNode || d.want(n, path, "a string", "!!str") {
			v.SetString(n.Value)
		}
	case reflect.Bool:
		d.boolean(n, v, path)
	case reflect.Int:
		d.integer(n, v, path)
	default:
		panic("resource: no decoding for " + v.Type().String())
	}
}

func (d *decoder) structure(n *yaml.Node, v reflect.Value, path string) {
	if !d.want(n, path, "a mapping", "!!map") {
		return
	}
	fields := fieldValues(v)
	var unknown []pair
	set := make(map[string]bool)
	for _, p := range pairs(n) {
		name := sameField(p.key.Value, fields)
		field := child(path, name)
		to, ok := fields[name]
		switch {
		case ok:
			set[name] = true
			d.header.lines[field] = p.key.Line
			d.value(p.value, to, field)
		case !ignores(v, name) && !yamlfile.IsExtension(name):
			unknown = append(unknown, p)
		}
	}
	for _, p := range unknown {
		d.unknown(p, path, slices.Sorted(maps.Keys(fields)), set)
	}
}

// sameField returns the field that has the name in upper or lower case, or the name
// itself. Kubernetes ignores the case of fields, too.
func sameField(name string, fields map[string]reflect.Value) string {
	if _, ok := fields[name]; !ok {
		for field := range fields {
			if strings.EqualFold(field, name) {
				return field
			}
		}
	}
	return name
}

func (d *decoder) mapping(n *yaml.Node, v reflect.Value, path string) {
	if !d.want(n, path, "a mapping", "!!map") {
		return
	}
	if v.IsNil() {
		v.Set(reflect.MakeMap(v.Type()))
	}
	for _, p := range pairs(n) {
		field := child(path, p.key.Value)
		d.header.lines[field] = p.key.Line
		elem := reflect.New(v.Type().Elem()).Elem()
		d.value(p.value, elem, field)
		v.SetMapIndex(reflect.ValueOf(p.key.Value), elem)
	}
}

func (d *decoder) sequence(n *yaml.Node, v reflect.Value, path string) {
	if !d.want(n, path, "a list", "!!seq") {
		return
	}
	list := reflect.MakeSlice(v.Type(), len(n.Content), len(n.Content))
	for i, item := range n.Content {
		field := fmt.Sprintf("%s[%d]", path, i)
		d.header.lines[field] = item.Line
		if field == retryEntry(i) && item.ShortTag() == "!!null" {
			d.warn(field, "is empty: remove the dash, or write {} to retry all activities")
		}
		d.value(item, list.Index(i), field)
	}
	v.Set(list)
}

func (d *decoder) boolean(n *yaml.Node, v reflect.Value, path string) {
	// yes, no, on and off are booleans in YAML 1.1, which kubectl uses, and strings in
	// YAML 1.2.
	if n.ShortTag() == "!!str" && n.Style == 0 && n.Decode(v.Addr().Interface()) == nil {
		return
	}
	if d.want(n, path, "true or false", "!!bool") {
		d.scalar(n, v, path)
	}
}

func (d *decoder) integer(n *yaml.Node, v reflect.Value, path string) {
	var number float64
	isFloat := n.ShortTag() == "!!float" && n.Decode(&number) == nil
	switch {
	case isFloat && number != math.Trunc(number):
		d.fail(n.Line, path, "must be a whole number, not %s", n.Value)
	case isFloat || d.want(n, path, "a whole number", "!!int"):
		d.scalar(n, v, path)
	}
}

func (d *decoder) scalar(n *yaml.Node, v reflect.Value, path string) {
	err := n.Decode(v.Addr().Interface())
	if _, wrongType := errors.AsType[*yaml.TypeError](err); wrongType && v.Kind() == reflect.Int {
		d.fail(n.Line, path, "the number is too large")
	} else if err != nil { // the library's text can quote the value
		d.fail(n.Line, path, "cannot be read; use only strings as keys, and no tags")
	}
}

// want reports a node that does not have the YAML type tag.
func (d *decoder) want(n *yaml.Node, path, what, tag string) bool {
	got := n.ShortTag()
	if got == tag {
		return true
	}
	names := map[string]string{
		"!!map": "a mapping", "!!seq": "a list", "!!str": "a string", "!!bool": "true or false",
		"!!int": "a number", "!!float": "a number", "!!timestamp": "a date",
	}
	name, ok := names[got]
	if !ok {
		name = got
	}
	hint := ""
	isQuoted := got == "!!str" && n.Style&(yaml.DoubleQuotedStyle|yaml.SingleQuotedStyle) != 0
	wantsScalar := tag != "!!seq" && tag != "!!map"
	isInline := strings.HasPrefix(n.Value, "[") || strings.HasPrefix(n.Value, "{")
	if isQuoted && (wantsScalar || isInline) {
		hint = "; remove the quotes"
	}
	d.fail(n.Line, path, "must be %s, not %s%s", what, name, hint)
	return false
}

type pair struct{ key, value *yaml.Node }

// pairs returns the keys and values of a mapping, including those of merge keys (<<).
func pairs(n *yaml.Node) []pair {
	var own, merged []pair
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, value := followAlias(n.Content[i]), n.Content[i+1]
		if key.ShortTag() != "!!merge" {
			own = append(own, pair{key, value})
			continue
		}
		sources := []*yaml.Node{value}
		if value = followAlias(value); value.Kind == yaml.SequenceNode {
			sources = value.Content
		}
		for _, s := range sources {
			merged = append(merged, pairs(followAlias(s))...)
		}
	}
	if len(merged) == 0 {
		return own
	}
	seen := make(map[string]bool)
	for _, p := range own {
		seen[p.key.Value] = true
	}
	for _, m := range merged {
		if !seen[m.key.Value] {
			seen[m.key.Value] = true
			own = append(own, m)
		}
	}
	return own
}

func followAlias(n *yaml.Node) *yaml.Node {
	for n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	return n
}

// fieldsOf maps the JSON names of a struct's fields to their indexes.
func fieldsOf(t reflect.Type) map[string][]int {
	fields := make(map[string][]int)
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name != "" && name != "-" {
			fields[name] = f.Index
		}
	}
	return fields
}

// fieldValues returns the fields of a struct by their JSON names, with those of an Extended.
func fieldValues(v reflect.Value) map[string]reflect.Value {
	fields := make(map[string]reflect.Value)
	for name, index := range fieldsOf(v.Type()) {
		fields[name] = v.FieldByIndex(index)
	}
	if extended, ok := v.Addr().Interface().(Extended); ok {
		for name, pointer := range extended.MoreFields() {
			fields[name] = reflect.ValueOf(pointer).Elem()
		}
	}
	return fields
}

// ignores reports whether the struct accepts the field without using it.
func ignores(v reflect.Value, name string) bool {
	i, ok := v.Interface().(interface{ ignoredFields() []string })
	return ok && slices.ContainsFunc(i.ignoredFields(), func(f string) bool { return strings.EqualFold(f, name) })
}

func child(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}
