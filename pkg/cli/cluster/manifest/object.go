package manifest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// Object is a Kubernetes object in a document, as it was read.
type Object struct {
	doc   *Document
	path  []string // from the document's root
	value map[string]any
}

// Kind returns the object's kind, such as "Deployment".
func (o *Object) Kind() string { return stringAt(o.value, "kind") }

// Name returns the object's name, or the prefix of its generated name.
func (o *Object) Name() string {
	return cmp.Or(stringAt(o.value, "metadata", "name"), stringAt(o.value, "metadata", "generateName"))
}

// Namespace returns the object's namespace, or "" when the manifest does not set one.
func (o *Object) Namespace() string { return stringAt(o.value, "metadata", "namespace") }

// Annotations returns the annotations of the object itself, not of its pods.
func (o *Object) Annotations() map[string]string {
	m, _ := valueAt(o.value, "metadata", "annotations").(map[string]any)
	out := make(map[string]string, len(m))
	for k, v := range m {
		if s, ok := v.(string); ok {
			out[k] = s
		}
	}
	return out
}

// Decode converts the object to a Go value, like json.Unmarshal.
func (o *Object) Decode(into any) error {
	text, err := json.Marshal(o.value)
	if err == nil {
		err = json.Unmarshal(text, into)
	}
	return o.wrap(err)
}

// String names the object in messages, such as "Deployment nodeapp (node.yaml)".
func (o *Object) String() string {
	return fmt.Sprintf("%s %s (%s)", o.Kind(), cmp.Or(o.Name(), "without a name"), o.doc.Source)
}

func (o *Object) wrap(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", o, err)
}

// templates maps each kind that creates pods to the path of its pod template.
var templates = map[string][]string{
	"Pod":                   {},
	"CronJob":               {"spec", "jobTemplate", "spec", "template"},
	"DaemonSet":             {"spec", "template"},
	"Deployment":            {"spec", "template"},
	"Job":                   {"spec", "template"},
	"ReplicaSet":            {"spec", "template"},
	"ReplicationController": {"spec", "template"},
	"StatefulSet":           {"spec", "template"},
}

// PodKinds returns the kinds that create pods.
func PodKinds() []string { return slices.Sorted(maps.Keys(templates)) }

// HasPod reports whether the object is a pod or creates pods.
func (o *Object) HasPod() bool {
	_, ok := templates[o.Kind()]
	return ok
}

// Pod returns the pod, or the pod template, with the object's namespace.
func (o *Object) Pod() (*corev1.Pod, error) {
	template, ok := valueAt(o.value, templates[o.Kind()]...).(map[string]any)
	if !ok {
		return nil, o.wrap(fmt.Errorf("there is no %s", strings.Join(templates[o.Kind()], ".")))
	}
	if err := checkAnnotations(template); err != nil {
		return nil, o.wrap(err)
	}
	text, err := json.Marshal(map[string]any{"metadata": template["metadata"], "spec": template["spec"]})
	if err != nil {
		return nil, o.wrap(err)
	}
	var pod corev1.Pod
	if err := json.Unmarshal(text, &pod); err != nil {
		return nil, o.wrap(err)
	}
	pod.Namespace = cmp.Or(pod.Namespace, o.Namespace())
	return &pod, nil
}

// checkAnnotations finds annotation values without quotes, which YAML reads as a number
// or a boolean.
func checkAnnotations(template map[string]any) error {
	annotations, _ := valueAt(template, "metadata", "annotations").(map[string]any)
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		if v := annotations[key]; v != nil {
			if _, ok := v.(string); !ok {
				return fmt.Errorf("annotation %s: the value %v is not a string; put it in quotes: \"%[2]v\"", key, v)
			}
		}
	}
	return nil
}

// Annotate sets an annotation on the pod.
func (o *Object) Annotate(key, value string) error {
	return o.change(append(slices.Clone(templates[o.Kind()]), "metadata", "annotations", key), value)
}

// Patch applies a JSON Patch to the pod.
func (o *Object) Patch(p inject.Patch) error {
	unescape := strings.NewReplacer("~1", "/", "~0", "~")
	for _, op := range p {
		path := slices.Clone(templates[o.Kind()])
		for segment := range strings.SplitSeq(strings.TrimPrefix(op.Path, "/"), "/") {
			path = append(path, unescape.Replace(segment))
		}
		if err := o.change(path, op.Value); err != nil {
			return err
		}
	}
	return nil
}

func (o *Object) change(path []string, value any) error {
	root, err := o.doc.change()
	if err != nil {
		return err
	}
	return o.wrap(add(root, append(slices.Clone(o.path), path...), value))
}

func valueAt(value any, path ...string) any {
	for _, key := range path {
		m, ok := value.(map[string]any)
		if !ok {
			return nil
		}
		value = m[key]
	}
	return value
}

func stringAt(value any, path ...string) string {
	s, _ := valueAt(value, path...).(string)
	return s
}
