//go:build linux

package docs

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// A cluster has none of the defaults of "dapr run", so the guide's manifests must supply them.
func TestTheKubernetesGuideDeploysAllThatAnAppNeeds(t *testing.T) {
	var resources []resource.Resource
	var app appsv1.Deployment
	var commands string
	files := make(map[string]string)
	for _, b := range readPage(t, filepath.Join(root, "docs/guide/kubernetes.md")) {
		text := strings.Join(b.lines, "\n")
		switch {
		case b.language == "sh":
			commands += text + "\n"
		case strings.Contains(text, "apiVersion: dapr.io/"):
			loaded, err := resource.Parse(b.place, []byte(text))
			require.NoError(t, err)
			resources = append(resources, loaded...)
			files[b.attributes["file"]] = b.place
		case b.attributes["file"] == "orders.yaml":
			require.NoError(t, yaml.UnmarshalStrict([]byte(text), &app))
		}
	}
	for file, place := range files {
		assert.Regexp(t, "kubectl apply .*-f "+file, commands, place)
	}
	var types []string
	for _, c := range resource.Select[*resource.Component](resources) {
		types = append(types, c.Spec.Type)
	}
	assert.ElementsMatch(t, []string{"state.redis", "pubsub.redis"}, types)
	assert.True(t, slices.ContainsFunc(resource.Select[*resource.Configuration](resources), func(c *resource.Configuration) bool {
		return c.Name() == app.Spec.Template.Annotations["dapr.io/config"]
	}), "the app names a Configuration of the page")
}

func TestTheHelloManifestsTellEachAppItsPort(t *testing.T) {
	files, err := filepath.Glob(filepath.Join(root, "samples/hello/deploy/*.yaml"))
	require.NoError(t, err)
	withPort := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		for document := range strings.SplitSeq(string(text), "\n---\n") {
			if !strings.Contains(document, "dapr.io/app-port") {
				continue
			}
			var app appsv1.Deployment
			require.NoError(t, yaml.UnmarshalStrict([]byte(document), &app))
			pod := app.Spec.Template
			assert.Contains(t, pod.Spec.Containers[0].Env, corev1.EnvVar{Name: "APP_PORT", Value: pod.Annotations["dapr.io/app-port"]}, file)
			withPort++
		}
	}
	require.Positive(t, withPort)
}
