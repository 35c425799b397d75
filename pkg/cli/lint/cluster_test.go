package lint_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/lint"
)

// workload returns the manifest of the app shop, whose sidecar mounts the volume data at /data.
func workload(kind, spec, volume string) string {
	return fmt.Sprintf(`apiVersion: apps/v1
kind: %s
metadata: {name: shop, namespace: web}
spec:
  %s
  template:
    metadata:
      annotations: {dapr.io/enabled: "true", dapr.io/app-id: shop, dapr.io/volume-mounts-rw: "data:/data"}
    spec:
      containers: [{name: app, image: shop}]
      volumes: [%s]
`, kind, spec, volume)
}

func TestWhichFilesAreForACluster(t *testing.T) {
	memory, app := component("s", "pubsub.in-memory", "[]", ""), workload("Deployment", "", "")
	for name, tt := range map[string]struct {
		files map[string]string
		warns bool
	}{
		"alone":                    {map[string]string{"s.yaml": memory}, false},
		"with a namespace":         {map[string]string{"s.yaml": strings.Replace(memory, "{name: s}", "{name: s, namespace: web}", 1)}, false},
		"apart from the manifests": {map[string]string{"components/s.yaml": memory, "app.yaml": app, "deploy/app.yaml": app}, false},
		"beside a pod without one": {map[string]string{"s.yaml": memory, "app.yaml": strings.Replace(app, `"true"`, `"false"`, 1)}, false},
		"loaded by a run file": {map[string]string{
			"a/s.yaml": memory, "a/app.yaml": app, "dapr.yaml": "version: 1\napps: [{appID: shop, appDirPath: ., resourcesPaths: [a]}]\n",
		}, false},
		"not in the Kustomization": {map[string]string{"s.yaml": memory, "kustomization.yaml": "resources: [other.yaml]\n"}, false},
		"beside a workload":        {map[string]string{"deploy/s.yaml": memory, "deploy/app.yaml": app}, true},
		"in the workload's file":   {map[string]string{"all.yaml": app + "---\n" + memory}, true},
		"in a Kustomization":       {map[string]string{"a/s.yaml": memory, "kustomization.yaml": "resources: [a/s.yaml]\n"}, true},
		"in a chart":               {map[string]string{"templates/s.yaml": memory, "Chart.yaml": "name: shop\n"}, true},
	} {
		t.Run(name, func(t *testing.T) {
			got := check(t, tt.files)
			if !tt.warns {
				require.Empty(t, got)
				return
			}
			require.Regexp(t, `\Awarning: \S+: spec.type: in .*, pubsub.in-memory keeps its data in the sidecar's memory, so each replica has its own data.*\n\z`, got)
		})
	}
}

func TestVolumesOfAStore(t *testing.T) {
	const claim, template = "{name: data, persistentVolumeClaim: {claimName: a}}", "volumeClaimTemplates: [{metadata: {name: data}}]"
	store := component("s", "state.sqlite", "[{name: connectionString, value: /data/shop.db}]", "")
	for name, tt := range map[string]struct{ app, store, want string }{
		"a claim":           {workload("Deployment", "replicas: 1", claim), store, ""},
		"a claim template":  {workload("StatefulSet", template, ""), store, ""},
		"a shared claim":    {workload("Deployment", "replicas: 2", claim), store, "in the pods of the app shop, state.sqlite shares one SQLite file"},
		"a claim for each":  {workload("StatefulSet", "replicas: 2\n  "+template, ""), store, "on a separate volume for each replica"},
		"an emptyDir":       {workload("Deployment", "", "{name: data, emptyDir: {}}"), store, "on a temporary volume"},
		"the default":       {workload("Deployment", "", "{name: data}"), store, "on a temporary volume"},
		"a host path":       {workload("DaemonSet", "", "{name: data, hostPath: {path: /a}}"), store, "in a directory of the node"},
		"a missing volume":  {workload("Deployment", "", ""), store, "outside the sidecar's persistent volumes"},
		"another app":       {workload("Deployment", "", claim), store + "scopes: [cart]\n", "in Kubernetes, state.sqlite keeps its data in the pod, unless"},
		"another namespace": {workload("Deployment", "", claim), strings.Replace(store, "{name: s}", "{name: s, namespace: b}", 1), "in Kubernetes, "},
	} {
		t.Run(name, func(t *testing.T) {
			got := check(t, map[string]string{"prod/s.yaml": tt.store, "prod/app.yaml": tt.app, "test/app.yaml": workload("Deployment", "", "")})
			if tt.want == "" {
				require.Empty(t, got)
				return
			}
			require.Contains(t, got, tt.want)
			require.Equal(t, 1, strings.Count(got, "\n"), got)
		})
	}
}

func TestFilesThatTheUserSaysAreForACluster(t *testing.T) {
	require.Contains(t, check(t, map[string]string{
		"deploy/stores/a.yaml": component("a", "binarystore.localstorage", "[{name: rootPath, value: files}]", ""),
		"deploy/b.yaml":        component("b", "state.mysql", "[{name: connectionString, secretKeyRef: {name: db}}, {name: pemPath, value: /tls/ca.pem}]", ""),
	}), "outside Kubernetes")
	result, err := lint.CheckForCluster(nil, []string{"deploy"}, "")
	require.NoError(t, err)
	require.Len(t, result.Mistakes, 1, "paths, secret stores and subdirectories matter only on this machine")
	require.Contains(t, result.Mistakes[0].Message, "binarystore.localstorage keeps its data in the pod, unless rootPath is on a persistent volume")
}
