package helm

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/engine"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"
)

// platform is a cluster for which the chart is rendered.
type platform struct {
	version, api string
	// selector is the namespaceSelector of the webhook that the cluster has, as YAML.
	selector string
}

// clusterScoped is a cluster whose one object has no namespace.
type clusterScoped struct{ cluster }

func (c clusterScoped) GetClientFor(version, kind string) (dynamic.NamespaceableResourceInterface, bool, error) {
	client, _, err := c.cluster.GetClientFor(version, kind)
	return client, false, err
}

// render returns the rendered files by their paths below the directory of the sub-charts.
func (p platform) render(t *testing.T, expressions ...string) map[string]string {
	t.Helper()
	const webhook = `{apiVersion: v1, kind: MutatingWebhookConfiguration, metadata: {name: dapr-sidecar-injector}, webhooks: [{namespaceSelector: {%s}}]}`
	existing := &unstructured.Unstructured{}
	require.NoError(t, yaml.Unmarshal(fmt.Appendf(nil, webhook, p.selector), &existing.Object))
	parsed, err := loadChart(t).parse()
	require.NoError(t, err)
	capabilities := &common.Capabilities{APIVersions: common.VersionSet{p.api}, KubeVersion: common.KubeVersion{Version: p.version}}
	all, err := util.ToRenderValues(parsed, values(t, expressions...), common.ReleaseOptions{Name: "dapr", Namespace: "sys"}, capabilities)
	require.NoError(t, err)
	files, err := engine.RenderWithClientProvider(parsed, all, clusterScoped{cluster{existing}})
	require.NoError(t, err)
	short := make(map[string]string)
	for path, text := range files {
		short[strings.TrimPrefix(path, "dapr/charts/")] = text
	}
	return short
}

func TestWebhookDoesNotConflictWithTheEnforcerOfAKS(t *testing.T) {
	enforced := func(operator string) string {
		return `matchExpressions: [{key: kubernetes.io/metadata.name, operator: ` + operator + `, values: [sys]},
  {key: control-plane, operator: NotIn, values: ["true"]}, {key: kubernetes.azure.com/managedby, operator: NotIn, values: [aks]}]`
	}
	const (
		labelled   = "dapr_sidecar_injector.namespaceSelector.matchLabels.dapr=on"
		namespaced = "global.rbac.namespaced=true"
		usual      = "global.rbac.namespaced=false"
		ofAKS      = "control-plane notin (true),"
	)
	for _, tt := range []struct{ version, live, value, want string }{
		{recentKubernetes, "", usual, "<none>"},
		{recentKubernetes, enforced("NotIn"), usual, "<none>"},
		{recentKubernetes, "", namespaced, "kubernetes.io/metadata.name in (sys)"},
		{recentKubernetes, enforced("In"), namespaced, ofAKS + "kubernetes.azure.com/managedby notin (aks),kubernetes.io/metadata.name in (sys)"},
		{recentKubernetes, enforced("In"), usual, "kubernetes.io/metadata.name notin (sys)"},
		{recentKubernetes, enforced("NotIn"), labelled, "dapr=on,kubernetes.io/metadata.name notin (sys)"},
		{
			recentKubernetes, enforced("NotIn") + `, matchLabels: {dapr: "on"}`, labelled,
			ofAKS + "dapr=on,kubernetes.azure.com/managedby notin (aks),kubernetes.io/metadata.name notin (sys)",
		},
		{"v1.27.0", "", usual, "kubernetes.io/metadata.name notin (kube-system,sys)"},
	} {
		var config admissionv1.MutatingWebhookConfiguration
		text := platform{version: tt.version, selector: tt.live}.render(t, tt.value)["dapr_sidecar_injector/templates/webhook.yaml"]
		require.NoError(t, yaml.UnmarshalStrict([]byte(text), &config))
		require.Equal(t, "true", config.Annotations["admissions.enforcer/disabled"])
		require.Equal(t, tt.want, metav1.FormatLabelSelector(config.Webhooks[0].NamespaceSelector), "%+v", tt)
	}
}

func TestServicesHaveUniqueSelectors(t *testing.T) {
	seen := make(map[string]string)
	for name, service := range decode[corev1.Service](t, render(t, loadChart(t), "dapr_scheduler.scaler.enabled=true"), "Service") {
		selector := fmt.Sprint(service.Spec.Selector)
		require.Empty(t, seen[selector], "it has the selector of %s", name)
		seen[selector] = name
	}
}

func TestWebhooksShareANodesNetwork(t *testing.T) {
	manifest := render(t, loadChart(t), "global.ha.enabled=true", "dapr_operator.hostNetwork=true", "dapr_sidecar_injector.hostNetwork=true")
	all := decode[appsv1.Deployment](t, manifest, "Deployment")
	taken := make(map[int32]bool)
	for _, name := range []string{"dapr-operator", "dapr-sidecar-injector"} {
		spec := all[name].Spec
		require.True(t, spec.Template.Spec.HostNetwork, name)
		require.Equal(t, 1, spec.Strategy.RollingUpdate.MaxUnavailable.IntValue(), "the new pod needs the ports of an old one")
		for _, port := range spec.Template.Spec.Containers[0].Ports {
			taken[port.ContainerPort] = true
		}
	}
	require.Equal(t, []int32{4000, 6500, 8080, 8081, 9090, 9091, 19443}, slices.Sorted(maps.Keys(taken)))
}

func TestOpenShiftChoosesPlacementsGroup(t *testing.T) {
	const set, onDisk = "dapr_placement/templates/statefulset.yaml", "dapr_placement.cluster.forceInMemoryLog=false"
	openShift := platform{version: recentKubernetes, api: "security.openshift.io/v1"}
	require.NotContains(t, openShift.render(t, onDisk)[set], "fsGroup")
	require.Contains(t, openShift.render(t, onDisk, "dapr_placement.fsGroup=1000680000")[set], "fsGroup: 1000680000\n")
}

func TestGKEGetsNoListOfProcessors(t *testing.T) {
	gke := platform{version: recentKubernetes, api: "auto.gke.io/v1"}
	for path, text := range gke.render(t) {
		require.NotContains(t, text, "kubernetes.io/arch", path)
	}
	require.Contains(t, gke.render(t, "global.daprControlPlaneArch=arm64")["dapr_operator/templates/deployment.yaml"], "values: [arm64]")
}

// GKE Autopilot rejects required anti-affinity for small pods. The chart cannot adapt by itself, because standard clusters
// of GKE have the API auto.gke.io too.
func TestProductionValuesSuitAutopilot(t *testing.T) {
	file, err := os.ReadFile("../../../../samples/production/control-plane.yaml")
	require.NoError(t, err)
	var values Values
	require.NoError(t, yaml.Unmarshal(file, &values))
	release, err := loadChart(t).Template(t.Context(), target, values)
	require.NoError(t, err)
	require.Regexp(t, `podAntiAffinity:\s+preferred`, release.Manifest)
	require.NotRegexp(t, `podAntiAffinity:\s+required`, release.Manifest)
}

func TestOpenShiftWarnsOfSidecarsThatNobodyScrapes(t *testing.T) {
	const other, monitored = `{kind: Secret, metadata: {name: other}}`, "podMonitor.enabled=true"
	openShift := common.VersionSet{"security.openshift.io/v1"}
	_, notes := schedulerBeside(t, other, openShift, monitored)
	require.Contains(t, notes, "list the namespaces of your apps in podMonitor.namespaces")
	_, notes = schedulerBeside(t, other, openShift, monitored, "podMonitor.namespaces={shop}")
	require.NotContains(t, notes, "WARNING")
	_, notes = schedulerBeside(t, other, nil, monitored)
	require.NotContains(t, notes, "WARNING")
}
