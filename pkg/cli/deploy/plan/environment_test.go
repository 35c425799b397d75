package plan_test

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/environment"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
)

const (
	stagingFile      = "environments/staging/environment.yaml"
	stagingResources = "environments/staging/resources/"
)

// inStaging returns the facts of a deployment to the environment staging, in a cluster that has nothing yet.
func inStaging(t *testing.T, given files, set ...string) plan.Facts {
	t.Helper()
	all := files{"dapr.yaml": runFile("shop", "orders", "billing"), "app.env": "# none\n", store: sqlite("statestore")}
	maps.Copy(all, given)
	dir := t.TempDir()
	for name, text := range all {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	file, err := runfile.Source{Path: dir}.Read(nil)
	require.NoError(t, err)
	e, err := environment.Load(file.Path, "shop", "staging")
	require.NoError(t, err)
	var documents []projectchart.Document
	if e.Values != nil {
		documents = []projectchart.Document{{Path: e.File(), Node: e.Values, OfEnvironment: true}}
	}
	facts := plan.Facts{Namespace: e.Namespace, Cluster: &plan.Cluster{Secrets: map[string]plan.Secret{}}}
	facts.Overrides, err = projectchart.ReadOverrides(documents, set)
	require.NoError(t, err)
	facts.Project, facts.Obstacles = mapping.Of(file, mapping.Options{Given: facts.Overrides.Given, Environment: e})
	return facts
}

func objectIn(t *testing.T, p *plan.Plan, kind, name string) *unstructured.Unstructured {
	t.Helper()
	i := slices.IndexFunc(p.Objects, func(o *unstructured.Unstructured) bool { return o.GetKind() == kind && o.GetName() == name })
	require.GreaterOrEqual(t, i, 0, "%s %s", kind, name)
	return p.Objects[i]
}

func manifestOf(apiVersion, kind, metadata string) string {
	return "apiVersion: " + apiVersion + "\nkind: " + kind + "\nmetadata: {" + metadata + "}\n"
}

func TestOnlyTheValuesOfFlagsCanBeForgotten(t *testing.T) {
	const replicas = "values: {apps: {orders: {replicas: 3}}}"
	after := func(last, next plan.Facts) (*plan.Plan, error) {
		next.Cluster.LastValues = mustPlan(t, last).Values
		return plan.Of(t.Context(), next)
	}
	_, err := after(inStaging(t, files{stagingFile: replicas}), inStaging(t, nil))
	assert.NoError(t, err)
	_, err = after(inStaging(t, nil, "apps.orders.replicas=3"), inStaging(t, nil))
	assert.ErrorContains(t, err, "was given apps.orders.replicas, and this one is not: write that under values in "+stagingFile)

	withFlag := inStaging(t, nil, "apps.orders.replicas=3")
	moved, err := after(withFlag, inStaging(t, files{stagingFile: replicas}))
	require.NoError(t, err)
	assert.True(t, moved.ChangesEnvironment(mustPlan(t, withFlag).Values))
	assert.False(t, moved.ChangesEnvironment(moved.Values))

	_, err = after(inStaging(t, nil), version{namespace: "shop-staging"}.facts(t))
	assert.ErrorContains(t, err, "the namespace shop-staging has the environment staging: deploy with -e staging")
}

func TestASecondEnvironmentIsNoOtherProject(t *testing.T) {
	warningsBeside := func(namespace string) []string {
		facts := inStaging(t, files{"environments/production/environment.yaml": ""})
		facts.Cluster.Others = []plan.Other{{Name: "shop", Namespace: namespace, Apps: []string{"billing", "orders"}, HasSameOrigin: true}}
		return mustPlan(t, facts).Warnings
	}
	alone := mustPlan(t, inStaging(t, nil)).Warnings
	assert.Len(t, warningsBeside("shop-production"), len(alone))
	assert.Contains(t, warningsBeside("shop")[len(alone)], "create one with --namespace shop")
}

func TestTheResourcesOfAnEnvironment(t *testing.T) {
	binding := func(name, host string) string { return component(name, "bindings.http", is("url", "https://"+host)) }
	p := mustPlan(t, inStaging(t, files{
		"resources/pay.yaml":             binding("pay", "localhost:9000") + "scopes: [billing]\n",
		"resources/mail.yaml":            binding("mail", "localhost:9001"),
		stagingResources + "pay.yaml":    binding("pay", "pay.example.com"),
		stagingResources + "more.yaml":   binding("mail", "mail.example.com") + "scopes: [orders]\n---\n" + binding("added", "example.com"),
		stagingResources + "config.yaml": manifestOf("dapr.io/v1alpha1", "Configuration", "name: shop") + "spec: {tracing: {samplingRate: '0.25'}}\n",
	}))
	for name, scopes := range map[string][]any{"pay": {"billing"}, "mail": {"orders"}, "added": {"billing", "orders"}, "statestore": {"billing", "orders"}} {
		assert.Equal(t, scopes, objectIn(t, p, "Component", name).Object["scopes"], name)
	}
	assert.Contains(t, p.Manifest, "pay.example.com")
	assert.NotContains(t, p.Manifest, "localhost:900")
	rate, _, _ := unstructured.NestedString(objectIn(t, p, "Configuration", "shop").Object, "spec", "tracing", "samplingRate")
	assert.Equal(t, "0.25", rate)
}

func TestOtherManifestsBelongToTheRelease(t *testing.T) {
	p := mustPlan(t, inStaging(t, files{
		stagingResources + "text.yaml": "\ufeff" + manifestOf("v1", "ConfigMap", "name: text, namespace: shop-staging") +
			"data:\r\n  a: |+\r\n    {{ .Values }} <no value>\r\n    ---\r\n\r\n",
		stagingResources + "list.yaml": "apiVersion: v1\nkind: List\nitems:\n" +
			"- {apiVersion: apps/v1, kind: Deployment, metadata: {name: admin}}\n- {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: uploads}}\n",
	}))
	text := objectIn(t, p, "ConfigMap", "text")
	assert.Equal(t, map[string]any{"a": "{{ .Values }} <no value>\n---\n\n"}, text.Object["data"])
	assert.Empty(t, text.GetNamespace())
	assert.NotContains(t, plan.Deployments(p.Objects), objectIn(t, p, "Deployment", "admin"))
	assert.Equal(t, "keep", objectIn(t, p, "PersistentVolumeClaim", "uploads").GetAnnotations()["helm.sh/resource-policy"])
}

func TestRefusedFilesOfAnEnvironment(t *testing.T) {
	configuration := manifestOf("dapr.io/v1alpha1", "Configuration", "name: shop")
	for text, want := range map[string]string{
		manifestOf("v1", "Secret", "name: a") + "stringData: {key: hunter2}\n":                                                       "a.yaml:1: the Secret a has values",
		manifestOf("v1", "Namespace", "name: a"):                                                                                     "the Namespace a belongs to the whole cluster",
		manifestOf("v1", "ConfigMap", "name: a, namespace: shop-production"):                                                         "names the namespace shop-production",
		manifestOf("batch/v1", "Job", "name: a, annotations: {helm.sh/hook: pre-upgrade}"):                                           "is a hook of Helm",
		manifestOf("v1", "ConfigMap", "name: a, annotations: {port: 80}"):                                                            "has an annotation that is no text",
		manifestOf("apps/v1", "Deployment", "name: orders"):                                                                          "a.yaml of the environment has the Deployment orders, which the project has already",
		manifestOf("v1", "Pod", "name: a") + "---\n" + manifestOf("v1", "Pod", "name: a"):                                            "both have the Pod a",
		manifestOf("apps/v1", "Deployment", "name: a, labels: {app.kubernetes.io/instance: shop, app.kubernetes.io/component: app}"): "has the labels of the project's own",
		"resources: [a.yaml]\n": "an object needs apiVersion, kind and metadata.name",
		"- a\n":                 "this is no object of Kubernetes",
		"kind: [\n":             "invalid YAML",
		sqlite("statestore") + "scopes: [odrers]\n":                              "name no app of the project",
		manifestOf("dapr.io/v1alpha1", "Configuration", "name: other"):           "no app has a Configuration with this name",
		manifestOf("dapr.io/v1alpha1", "Configuration", "name: a, namespace: b"): "names the namespace b",
		configuration + "---\n" + configuration:                                  "a file and a name of its own",
	} {
		_, err := plan.Of(t.Context(), inStaging(t, files{stagingResources + "a.yaml": text}))
		if assert.ErrorContains(t, err, want) {
			assert.NotContains(t, err.Error(), "hunter2")
		}
	}
}

func TestEnvironmentsStayOutOfImages(t *testing.T) {
	built := files{"dapr.yaml": "version: 1\napps:\n- {appID: orders, appDirPath: ., command: [app]}\n", "Dockerfile": "FROM base\nCOPY . .\n"}
	edits := inStaging(t, built).Project.Edits
	require.Len(t, edits, 1)
	assert.Equal(t, "environments\n", edits[0].Text)

	built["environments/__init__.py"] = ""
	assert.Equal(t, "environments/staging\n", inStaging(t, built).Project.Edits[0].Text)
	built[".dockerignore"] = "environments/*/\n"
	assert.Empty(t, inStaging(t, built).Project.Edits)
}
