package inject

import (
	"encoding/json"

	corev1 "k8s.io/api/core/v1"
)

// RuntimeAnnotation on the pod of a dry run asks the injector for its Runtime, which becomes the annotation's value, as
// JSON. The injector also tells a user whose own pods get no sidecar. That of the previous release leaves the annotation
// empty, and its image lacks the roles of "controlplane" that a project's chart runs.
const RuntimeAnnotation = "deploy.dapr.io/runtime"

// Runtime says how a pod gets the image of the sidecars, which also contains /controlplane.
type Runtime struct {
	Image string `json:"image"`
	// PullSecrets name Secrets in the pod's namespace.
	PullSecrets []string `json:"pullSecrets,omitempty"`
}

// TellRuntime returns the patch that fills a pod's RuntimeAnnotation. It is empty for a pod without that annotation.
func TellRuntime(pod *corev1.Pod, s Settings) Patch {
	if _, asks := pod.Annotations[RuntimeAnnotation]; !asks {
		return nil
	}
	text, _ := json.Marshal(Runtime{Image: s.Image, PullSecrets: s.ImagePullSecrets}) // Strings always have a JSON form.
	e := edit{pod: pod.DeepCopy()}
	e.annotate(RuntimeAnnotation, string(text))
	return e.patch
}

// RuntimeOf returns what the injector has written into a pod's RuntimeAnnotation, or the zero value.
func RuntimeOf(pod *corev1.Pod) (r Runtime) {
	_ = json.Unmarshal([]byte(pod.Annotations[RuntimeAnnotation]), &r) // An empty annotation is no JSON.
	return r
}
