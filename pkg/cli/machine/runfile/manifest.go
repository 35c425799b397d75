package runfile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/protocol/podapi"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
)

// Namespace is the Kubernetes namespace in which the apps of a run file run by default.
const Namespace = "default"

// servicePort is the port of an app's Service.
const servicePort = 80

// Manifests returns the paths of the app's Deployment and Service in its directory. The files may
// not exist.
func (a App) Manifests() []string {
	dir := filepath.Join(a.Dir, ".dapr", "deploy")
	return []string{filepath.Join(dir, "deployment.yaml"), filepath.Join(dir, "service.yaml")}
}

// WriteManifests writes the files of Manifests, and returns the objects in them.
// configuration is the name of the sidecar's Configuration, or "".
func (a App) WriteManifests(configuration string) ([]*unstructured.Unstructured, error) {
	if a.Image == "" {
		return nil, errors.New("containerImage is missing: write the container image of the app")
	}
	objects := []*unstructured.Unstructured{a.deployment(configuration)}
	if a.CreateService {
		if a.AppPort == 0 {
			return nil, errors.New("createService needs appPort, the port that the app listens on")
		}
		objects = append(objects, a.service())
	}
	files := a.Manifests()
	if err := os.MkdirAll(filepath.Dir(files[0]), 0o755); err != nil {
		return nil, err
	}
	for i, file := range files {
		if i >= len(objects) { // the Service of an earlier run
			if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return nil, err
			}
			continue
		}
		text, err := yaml.Marshal(objects[i].Object)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		if err := atomicfile.WriteFile(file, text, 0o600); err != nil {
			return nil, err
		}
	}
	return objects, nil
}

// Annotations returns those of the pod that give the app's sidecar the settings of the run file. The addresses, most ports
// and the paths apply only to the user's machine. configuration is the name of the sidecar's Configuration, or "".
func (a App) Annotations(configuration string) map[string]any {
	values := map[string]any{
		"app-port": a.AppPort, "app-protocol": a.AppProtocol, "app-ssl": a.AppSSL, "log-level": a.LogLevel,
		"metrics-port": a.MetricsPort, "unix-domain-socket-path": a.UnixDomainSocket, "config": configuration,
	}
	for _, o := range sidecaroption.In(sidecaroption.RunFile) {
		values[o.Annotation()] = a.Sidecar[o.Flag]
	}
	annotations := make(map[string]any)
	for name, value := range values {
		if text := fmt.Sprint(value); !slices.Contains([]string{"", "0", "false"}, text) { // the field is set
			annotations["dapr.io/"+name] = text
		}
	}
	return annotations
}

// deployment returns a Deployment with one pod, which has a sidecar.
func (a App) deployment(configuration string) *unstructured.Unstructured {
	annotations := a.Annotations(configuration)
	annotations["dapr.io/enabled"] = "true"
	annotations["dapr.io/app-id"] = a.AppID
	container := map[string]any{"name": a.AppID, "image": a.Image, "imagePullPolicy": a.PullPolicy}
	if a.AppPort != 0 {
		container["ports"] = []any{map[string]any{"containerPort": int64(a.AppPort)}}
	}
	var env []any
	for _, variable := range a.Env {
		name, value, _ := strings.Cut(variable, "=")
		env = append(env, map[string]any{"name": name, "value": value})
	}
	if env != nil {
		container["env"] = env
	}
	return a.object("apps/v1", "Deployment", map[string]any{
		"replicas": int64(1),
		"selector": map[string]any{"matchLabels": a.labels()},
		"template": map[string]any{
			"metadata": map[string]any{"labels": a.labels(), "annotations": annotations},
			"spec":     map[string]any{"containers": []any{container}},
		},
	})
}

func (a App) service() *unstructured.Unstructured {
	return a.object("v1", "Service", map[string]any{
		"type":     "LoadBalancer",
		"selector": a.labels(),
		"ports":    []any{map[string]any{"port": int64(servicePort), "targetPort": int64(a.AppPort), "protocol": "TCP"}},
	})
}

func (a App) object(apiVersion, kind string, spec map[string]any) *unstructured.Unstructured {
	labels := a.labels()
	labels[podapi.ManagedByLabel] = podapi.ManagedByValue
	return &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": apiVersion,
		"kind":       kind,
		"metadata":   map[string]any{"name": a.AppID, "namespace": cmp.Or(a.ClusterNamespace, Namespace), "labels": labels},
		"spec":       spec,
	}}
}

func (a App) labels() map[string]any { return map[string]any{"app": a.AppID} }
