package lint

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/manifest"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/resource/podstorage"
)

// workload is a manifest whose pods request a sidecar.
type workload struct {
	// directory is the real path of its file's directory.
	directory, namespace string
	pod                  *podstorage.Pod
}

// readManifest notes the workloads in a file, and the files that it lists if it is a Kustomization. Mistakes in
// Kubernetes' own kinds are left to other tools.
func (c *checker) readManifest(path string, text []byte) {
	if name := filepath.Base(path); strings.TrimSuffix(name, filepath.Ext(name)) == "kustomization" {
		var kustomization struct{ Resources []string }
		_ = yaml.Unmarshal(text, &kustomization)
		for _, listed := range kustomization.Resources {
			c.kustomized[realPath(filepath.Join(filepath.Dir(path), listed))] = true
		}
	}
	if !bytes.Contains(text, []byte(inject.Prefix+"enabled")) {
		return
	}
	documents, _ := manifest.Parse(path, text)
	for _, d := range documents {
		for _, o := range d.Objects() {
			if w, ok := workloadOf(o); ok {
				w.directory = c.dirOf(path)
				c.workloads = append(c.workloads, w)
			}
		}
	}
}

func workloadOf(o *manifest.Object) (workload, bool) {
	if !o.HasPod() {
		return workload{}, false
	}
	var controller struct {
		Spec struct {
			Replicas             int
			VolumeClaimTemplates []corev1.PersistentVolumeClaim
		}
	}
	pod, err := o.Pod()
	if err != nil || !inject.Enabled(pod.Annotations) || o.Decode(&controller) != nil {
		return workload{}, false
	}
	replicated := controller.Spec.Replicas > 1 || o.Kind() == "DaemonSet"
	return workload{namespace: pod.Namespace, pod: kubernetes.SidecarMounts(pod, controller.Spec.VolumeClaimTemplates, replicated)}, true
}

// forCluster reports whether a resource is meant for a cluster, and not for this machine. Its namespace is no sign of
// that, because self-hosted apps have namespaces too.
func (c *checker) forCluster(h *resource.Header) bool {
	if _, found := environmentOf(h.Source.File); found {
		return true
	}
	directory := c.dirOf(h.Source.File)
	switch {
	case c.allForCluster:
		return true
	case slices.ContainsFunc(c.uses, func(u use) bool { return slices.Contains(u.dirs, directory) }):
		return false
	}
	return c.kustomized[realPath(h.Source.File)] || isChartTemplates(directory) ||
		slices.ContainsFunc(c.workloads, func(w workload) bool { return w.directory == directory })
}

func isChartTemplates(directory string) bool {
	if filepath.Base(directory) != "templates" {
		return false
	}
	_, err := os.Stat(filepath.Join(directory, "..", "Chart.yaml"))
	return err == nil
}

// workloadsOf returns the workloads that load a resource. Those in its own directory hide the others, which may belong
// to another environment.
func (c *checker) workloadsOf(h *resource.Header) []workload {
	var beside, elsewhere []workload
	for _, w := range c.workloads {
		switch {
		case !h.InScope(w.pod.AppID), w.namespace != "" && !h.InNamespace(w.namespace):
		case w.directory == c.dirOf(h.Source.File):
			beside = append(beside, w)
		default:
			elsewhere = append(elsewhere, w)
		}
	}
	if len(beside) > 0 {
		return beside
	}
	return elsewhere
}

// checkPodStorage warns of a component that would keep its data in a pod, once for each risk.
func (c *checker) checkPodStorage(component *resource.Component) {
	h := component.Head()
	workloads := c.workloadsOf(h)
	if risk, found := podstorage.Check(component, nil, nil); found && len(workloads) == 0 {
		c.warning(h, "spec.type", "in Kubernetes, %s %s", component.Spec.Type, risk)
	}
	reported := make(map[podstorage.Risk]bool)
	for _, w := range workloads {
		if risk, found := podstorage.Check(component, nil, w.pod); found && !reported[risk] {
			reported[risk] = true
			c.warning(h, "spec.type", "in the pods of the app %s, %s %s", w.pod.AppID, component.Spec.Type, risk)
		}
	}
}
