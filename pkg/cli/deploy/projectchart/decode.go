package projectchart

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/hyperdapr/dapr/pkg/resource/yamlfile"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// maxProblems limits the mistakes that one error lists.
const maxProblems = 100

// decoder turns YAML into a JSON tree, as the fields of Values direct it. So 01234 is text in a variable, and a number
// in replicas. Helm would decide by the look of the value.
type decoder struct {
	// file is "" for the values of --set.
	file     string
	problems []string
}

// kubernetesTypes has the types that direct the decoding of the fields that are an Object or a quantity, by their names.
var kubernetesTypes = map[string]reflect.Type{
	"resources":       reflect.TypeFor[corev1.ResourceRequirements](),
	"securityContext": reflect.TypeFor[corev1.SecurityContext](),
	"startupProbe":    reflect.TypeFor[corev1.Probe](),
	"readinessProbe":  reflect.TypeFor[corev1.Probe](),
	"livenessProbe":   reflect.TypeFor[corev1.Probe](),
	"pod":             reflect.TypeFor[corev1.PodSpec](),
	"size":            reflect.TypeFor[resource.Quantity](),
}

// root returns the values of a whole document.
func (d *decoder) root(n *yaml.Node) Object {
	value, _ := d.value(n, reflect.TypeFor[Values](), nil)
	tree, _ := value.(Object)
	return tree
}

// refuse notes a problem, and returns the results of value for it. The text quotes no value, which could be a secret.
func (d *decoder) refuse(n *yaml.Node, path []string, problem string) (value any, isSet bool) {
	where := "--set"
	if d.file != "" {
		where = d.file + ":" + strconv.Itoa(n.Line)
	}
	if len(d.problems) < maxProblems {
		d.problems = append(d.problems, printable.Sprintf("%s (%s): %s", cmp.Or(strings.Join(path, "."), "at the top"), where, problem))
	}
	return nil, false
}

// value returns the JSON form of a node. It is not set if the node is an empty section, or has a mistake.
func (d *decoder) value(n *yaml.Node, t reflect.Type, path []string) (value any, isSet bool) {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	isScalar := t == reflect.TypeFor[resource.Quantity]() || t == reflect.TypeFor[intstr.IntOrString]() || t == reflect.TypeFor[metav1.Time]()
	isMapping := t.Kind() == reflect.Map || t.Kind() == reflect.Struct && !isScalar
	switch {
	case n.ShortTag() == "!!null":
		return d.null(n, path)
	case isMapping:
		return d.mapping(n, t, path)
	case t.Kind() == reflect.Slice:
		return d.list(n, t.Elem(), path)
	case n.Kind != yaml.ScalarNode:
		return d.refuse(n, path, "must be a single value; put text that begins with a bracket or has a colon in quotes")
	}
	value, wanted := scalar(n.Value, t)
	if wanted != "" {
		return d.refuse(n, path, "must be "+wanted)
	}
	return value, true
}

// null decodes the word null, and a key without a value. The latter remains when the lines below it are commented out.
func (d *decoder) null(n *yaml.Node, path []string) (value any, isSet bool) {
	if n.Value == "" {
		return nil, false
	}
	parents := path[:max(len(path)-1, 0)]
	if slices.Contains(parents, "resources") || slices.Contains(parents, "securityContext") {
		return nil, true
	}
	return d.refuse(n, path, "is null, which can remove only a field of resources or securityContext; give a value, or leave it out")
}

func (d *decoder) mapping(n *yaml.Node, t reflect.Type, path []string) (value any, isSet bool) {
	var entries map[string]yaml.Node
	if n.Kind != yaml.MappingNode || n.Decode(&entries) != nil {
		return d.refuse(n, path, `must be a mapping, with entries such as "name: value"`)
	}
	tree := Object{}
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		if len(path) == 0 && yamlfile.IsExtension(name) {
			continue
		}
		entry := entries[name]
		if t == reflect.TypeFor[Texts]() && entry.Value == "" && entry.Kind == yaml.ScalarNode {
			entry.Tag = "!!str" // A variable without a value is empty.
		}
		below := append(slices.Clone(path), name)
		entryType, problem := typeOfEntry(t, name)
		if problem != "" {
			d.refuse(&entry, below, problem)
		} else if value, isSet := d.value(&entry, entryType, below); isSet {
			tree[name] = value
		}
	}
	return tree, true
}

func (d *decoder) list(n *yaml.Node, item reflect.Type, path []string) (value any, isSet bool) {
	if n.Kind != yaml.SequenceNode {
		return d.refuse(n, path, "must be a list, such as [a, b] in a file or {a,b} in --set")
	}
	items := []any{}
	for i, child := range n.Content {
		if value, isSet := d.value(child, item, append(slices.Clone(path), strconv.Itoa(i))); isSet {
			items = append(items, value)
		}
	}
	return items, true
}

// scalar returns the JSON form of a text, or else what the text must be.
func scalar(text string, t reflect.Type) (value any, wanted string) {
	number, numberErr := strconv.ParseInt(text, 0, 64) // The modes of a volume's files are octal.
	switch {
	case t.Kind() == reflect.Bool:
		var truth bool
		if text == "" || (&yaml.Node{Kind: yaml.ScalarNode, Value: text}).Decode(&truth) != nil {
			return nil, "true or false"
		}
		return truth, ""
	case reflect.Zero(t).CanInt():
		if numberErr != nil || t.OverflowInt(number) {
			return nil, "a whole number"
		}
		return number, ""
	case t == reflect.TypeFor[intstr.IntOrString]() && numberErr == nil:
		return number, ""
	case t == reflect.TypeFor[resource.Quantity]():
		if _, err := resource.ParseQuantity(text); err != nil {
			return nil, "a quantity, such as 100m or 512Mi"
		}
	}
	return text, ""
}

// typeOfEntry returns the type of an entry of a map or of a struct's field, or else why the user cannot set it.
func typeOfEntry(t reflect.Type, name string) (_ reflect.Type, problem string) {
	if t.Kind() == reflect.Map {
		return t.Elem(), ""
	}
	var known []string
	for _, field := range reflect.VisibleFields(t) {
		fieldName, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		isInlined := fieldName == ""
		isPromotedFromNamed := len(field.Index) > 1 && !strings.HasPrefix(t.Field(field.Index[0]).Tag.Get("json")+",", ",")
		if isInlined || isPromotedFromNamed {
			continue
		}
		if fieldName != name {
			known = append(known, fieldName)
			continue
		}
		if advice := field.Tag.Get("generated"); advice != "" {
			return nil, "is generated; " + advice
		}
		isOurs := t.PkgPath() == reflect.TypeFor[Values]().PkgPath()
		if directing := kubernetesTypes[name]; directing != nil && isOurs {
			return directing, ""
		}
		return field.Type, ""
	}
	return nil, "there is no such value" + nearest.Hint(name, known)
}
