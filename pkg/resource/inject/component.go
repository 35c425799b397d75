package inject

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/validation"
)

const (
	componentsVolume = "dapr-components-unix-domain-socket"
	// The environment variables with the directory of the sockets: the documented name, and
	// the one that the SDKs of components read.
	socketsVariable    = "DAPR_COMPONENTS_SOCKETS_FOLDER"
	socketsVariableSDK = "DAPR_COMPONENT_SOCKETS_FOLDER"
)

// Component has the fields of a Component that the injection needs.
type Component struct {
	Name string
	// Scopes are the apps that use the Component; empty: all apps.
	Scopes []string
	// Container is the annotation component-container: a container as JSON.
	Container string
}

// hasComponents reports whether containers of this pod serve components.
func (in *injection) hasComponents() bool {
	return len(in.PluggableComponents) > 0 || in.InjectPluggableComponents
}

// isComponent reports whether a container serves components and is not part of the app.
func (in *injection) isComponent(container string) bool {
	return slices.Contains(in.PluggableComponents, container)
}

// addComponents connects the sidecar with the containers that serve components. With
// inject-pluggable-components it also adds these containers.
func (in *injection) addComponents(sidecar *corev1.Container) {
	if !in.hasComponents() {
		return
	}
	in.addVolume(corev1.Volume{Name: componentsVolume, VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}})
	mount := corev1.VolumeMount{Name: componentsVolume, MountPath: in.ComponentsSocketsFolder}
	if mountsAt(sidecar, mount.MountPath) {
		in.warn("annotation %spluggable-components-sockets-folder %q: the sidecar already mounts another volume there; choose another path", Prefix, mount.MountPath)
	} else {
		sidecar.VolumeMounts = append(sidecar.VolumeMounts, mount)
	}
	if in.InjectPluggableComponents {
		in.addComponentContainers()
	}
	for _, name := range in.PluggableComponents {
		i := slices.IndexFunc(in.pod.Spec.Containers, func(c corev1.Container) bool { return c.Name == name })
		if i < 0 {
			in.warn("annotation %spluggable-components: the pod has no container %q", Prefix, name)
			continue
		}
		in.env(i, socketsVariable, mount.MountPath)
		in.env(i, socketsVariableSDK, mount.MountPath)
		in.mount(i, mount)
	}
}

// addComponentContainers adds the containers of the app's Components. Components with the
// same image share one container.
func (in *injection) addComponentContainers() {
	var images []string
	for _, component := range in.settings.Components {
		if component.Container == "" || (len(component.Scopes) > 0 && !slices.Contains(component.Scopes, in.AppID)) {
			continue
		}
		c, problem := component.container()
		switch {
		case problem != "":
			in.warn("component %q: annotation %scomponent-container %s", component.Name, Prefix, problem)
			continue
		case slices.Contains(images, c.Image) || in.hasContainer(c.Name):
			continue
		}
		images = append(images, c.Image)
		for _, m := range c.VolumeMounts {
			// A Component cannot refer to volumes of the pod, so a missing one is created.
			in.addVolume(corev1.Volume{Name: m.Name, VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}})
		}
		in.addContainer(c)
		in.PluggableComponents = append(in.PluggableComponents, c.Name)
	}
}

// container parses the container of a Component. problem completes the sentence "annotation
// component-container ...".
func (c *Component) container() (out corev1.Container, problem string) {
	if err := json.Unmarshal([]byte(c.Container), &out); err != nil {
		return out, fmt.Sprintf("is not a container: %v", err)
	}
	out.Name = cmp.Or(out.Name, c.Name)
	out.RestartPolicy = nil // only valid for init containers
	switch {
	case out.Image == "":
		return out, "has no image"
	case !isLabel(out.Name) || out.Name == ContainerName:
		return out, fmt.Sprintf("has the invalid container name %q: set \"name\" to lower-case letters, digits and dashes", out.Name)
	case slices.ContainsFunc(out.VolumeMounts, func(m corev1.VolumeMount) bool { return !isLabel(m.Name) }):
		return out, "mounts a volume with an invalid name: use lower-case letters, digits and dashes"
	}
	return out, ""
}

func isLabel(s string) bool { return len(validation.IsDNS1123Label(s)) == 0 }

func (in *injection) hasContainer(name string) bool {
	has := func(c corev1.Container) bool { return c.Name == name }
	return slices.ContainsFunc(in.pod.Spec.Containers, has) || slices.ContainsFunc(in.pod.Spec.InitContainers, has)
}
