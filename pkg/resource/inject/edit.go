package inject

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// Operation is one step of a JSON Patch. All operations are "add", except in the pod of a holder or a transfer, and for a
// sidecar that is adapted to a service mesh.
type Operation struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Value any    `json:"value"`
}

// Patch is a JSON Patch (RFC 6902).
type Patch []Operation

// JSON returns the encoded patch.
func (p Patch) JSON() ([]byte, error) { return json.Marshal(p) }

// edit changes a pod and records each change as a patch. A comparison of the pod before and
// after would lose fields that this version of the Kubernetes types does not have.
type edit struct {
	pod   *corev1.Pod
	patch Patch
}

func (e *edit) add(path string, value any) {
	e.patch = append(e.patch, Operation{Op: "add", Path: path, Value: value})
}

// appendTo appends to a list, which may not exist yet.
func appendTo[T any](e *edit, path string, list *[]T, v T) {
	if len(*list) == 0 {
		e.add(path, []T{v})
	} else {
		e.add(path+"/-", v)
	}
	*list = append(*list, v)
}

// setIn sets a key of a map, which may not exist yet.
func setIn(e *edit, path string, m *map[string]string, key, value string) {
	switch {
	case len(*m) == 0:
		*m = map[string]string{key: value}
		e.add(path, map[string]string{key: value})
	case (*m)[key] != value:
		(*m)[key] = value
		e.add(path+"/"+escape(key), value)
	}
}

// escape encodes a key for a JSON Pointer.
func escape(key string) string { return strings.NewReplacer("~", "~0", "/", "~1").Replace(key) }

func (e *edit) label(key, value string) {
	setIn(e, "/metadata/labels", &e.pod.Labels, key, value)
}

func (e *edit) annotate(key, value string) {
	setIn(e, "/metadata/annotations", &e.pod.Annotations, key, value)
}

func (e *edit) addContainer(c corev1.Container) {
	appendTo(e, "/spec/containers", &e.pod.Spec.Containers, c)
}

func (e *edit) replaceContainer(i int, c corev1.Container) {
	e.patch = append(e.patch, Operation{Op: "replace", Path: fmt.Sprintf("/spec/containers/%d", i), Value: c})
	e.pod.Spec.Containers[i] = c
}

func (e *edit) addInitContainer(c corev1.Container) {
	always := corev1.ContainerRestartPolicyAlways
	c.RestartPolicy = &always
	appendTo(e, "/spec/initContainers", &e.pod.Spec.InitContainers, c)
}

func (e *edit) removeStartupProbe(initContainer int) {
	c := &e.pod.Spec.InitContainers[initContainer]
	if c.StartupProbe != nil {
		c.StartupProbe = nil
		e.patch = append(e.patch, Operation{Op: "remove", Path: fmt.Sprintf("/spec/initContainers/%d/startupProbe", initContainer)})
	}
}

// makeOrdinary turns a native sidecar into the pod's last container.
func (e *edit) makeOrdinary(initContainer int) {
	c := e.pod.Spec.InitContainers[initContainer]
	c.RestartPolicy = nil
	e.pod.Spec.InitContainers = slices.Delete(e.pod.Spec.InitContainers, initContainer, initContainer+1)
	e.patch = append(e.patch, Operation{Op: "remove", Path: fmt.Sprintf("/spec/initContainers/%d", initContainer)})
	e.addContainer(c)
}

// addVolume adds a volume unless the pod has one with the same name.
func (e *edit) addVolume(v corev1.Volume) {
	if !e.hasVolume(v.Name) {
		appendTo(e, "/spec/volumes", &e.pod.Spec.Volumes, v)
	}
}

// addPullSecret adds a pull secret unless the pod has it.
func (e *edit) addPullSecret(name string) {
	secret := corev1.LocalObjectReference{Name: name}
	if !slices.Contains(e.pod.Spec.ImagePullSecrets, secret) {
		appendTo(e, "/spec/imagePullSecrets", &e.pod.Spec.ImagePullSecrets, secret)
	}
}

func (e *edit) hasVolume(name string) bool {
	return slices.ContainsFunc(e.pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == name })
}

// env sets an environment variable unless the container has it.
func (e *edit) env(container int, name, value string) {
	c := &e.pod.Spec.Containers[container]
	if !slices.ContainsFunc(c.Env, func(v corev1.EnvVar) bool { return v.Name == name }) {
		appendTo(e, fmt.Sprintf("/spec/containers/%d/env", container), &c.Env, corev1.EnvVar{Name: name, Value: value})
	}
}

// mount adds a mount unless the container has one at the same path.
func (e *edit) mount(container int, m corev1.VolumeMount) {
	c := &e.pod.Spec.Containers[container]
	if !mountsAt(c, m.MountPath) {
		appendTo(e, fmt.Sprintf("/spec/containers/%d/volumeMounts", container), &c.VolumeMounts, m)
	}
}

func mountsAt(c *corev1.Container, path string) bool {
	return slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.MountPath == path })
}
