package helm

import (
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/engine"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/test/helpers/netpolicy"
)

// operationsChanges are like changes, for the values at the top of the chart.
var operationsChanges = []string{
	"networkPolicy.enabled=true networkPolicy.extraSidecars[0].ipBlock.cidr=10.1.0.0/16 networkPolicy.apiServer[0].ipBlock.cidr=10.2.0.0/28 " +
		"networkPolicy.monitoring[0].namespaceSelector.matchLabels.team=metrics networkPolicy.extraIngress[0].ports[0].port=15008 " +
		"dapr_scheduler.scaler.enabled=true dapr_scheduler.scaler.namespace=autoscaling",
	"podMonitor.enabled=true",
	"podMonitor.enabled=true podMonitor.sidecars=false podMonitor.interval=15s podMonitor.labels.release=1 podMonitor.apiVersion=azmonitoring.coreos.com/v1",
	"podMonitor.enabled=true podMonitor.namespaces={shop} alerts.enabled=true",
	"alerts.enabled=true alerts.labels.release=prometheus alerts.disabled={DaprJobsLate}",
	"grafanaDashboards.enabled=true grafanaDashboards.namespace=monitoring grafanaDashboards.labels.grafana_dashboard=true " +
		"grafanaDashboards.annotations.grafana_folder=Dapr",
	"schedulerBackup.enabled=true schedulerBackup.schedule=@daily schedulerBackup.keep=7 schedulerBackup.storageSize=1Gi " +
		"schedulerBackup.storageClassName=cheap schedulerBackup.resources.requests.cpu=1 schedulerBackup.resources.requests.memory=1Gi",
	"schedulerBackup.enabled=true schedulerBackup.existingClaim=mine",
}

var operations = []string{"networkPolicy.enabled=true", "podMonitor.enabled=true", "alerts.enabled=true", "schedulerBackup.enabled=true"}

// servicePods returns a pod of each rendered service, by its name.
func servicePods(t *testing.T, manifest string) map[string]*corev1.Pod {
	t.Helper()
	pods := make(map[string]*corev1.Pod)
	for name, doc := range documents(t, manifest) {
		if kind, name, _ := strings.Cut(name, " "); kind == "Deployment" || kind == "StatefulSet" {
			var w appsv1.Deployment
			require.NoError(t, yaml.Unmarshal([]byte(doc), &w))
			pods[name] = &corev1.Pod{ObjectMeta: w.Spec.Template.ObjectMeta, Spec: w.Spec.Template.Spec}
			pods[name].Namespace = target.Namespace
		}
	}
	return pods
}

// injectedPod returns a pod to which the injector has added a sidecar.
func injectedPod(t *testing.T, namespace string, annotations map[string]string) *corev1.Pod {
	t.Helper()
	pod := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Annotations: map[string]string{"dapr.io/enabled": "true", "dapr.io/app-id": "orders"}},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "app"}}},
	}
	maps.Copy(pod.Annotations, annotations)
	result, err := inject.Pod(pod, inject.Defaults("dapr", target.Namespace))
	require.NoError(t, err)
	return result.Pod
}

// openPorts returns who may connect to each port of the rendered pods. "all" includes a pod without a sidecar.
func openPorts(t *testing.T, expressions ...string) map[string]string {
	t.Helper()
	manifest := render(t, loadChart(t), slices.Concat(operations, expressions)...)
	policies := slices.Collect(maps.Values(decode[networkingv1.NetworkPolicy](t, manifest, "NetworkPolicy")))
	pods := servicePods(t, manifest)
	require.Len(t, policies, len(pods))
	for _, p := range policies {
		for _, rule := range p.Spec.Ingress {
			name := rule.Ports[0].Port.StrVal
			require.True(t, hasPort(pods[p.Name], name), "%s has no port %s", p.Name, name)
		}
	}
	clients := maps.Clone(pods)
	clients["sidecar"] = injectedPod(t, "shop", nil)
	// Its label is that of a service, which counts only in the control plane's namespace.
	stranger := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Labels: map[string]string{"app": "dapr-scheduler-server"}}}
	short := strings.NewReplacer("dapr-", "", "-server", "", "sidecar-", "").Replace
	open := make(map[string]string)
	for name, pod := range pods {
		for _, port := range pod.Spec.Containers[0].Ports {
			var allowed []string
			for _, client := range slices.Sorted(maps.Keys(clients)) {
				if netpolicy.Allows(t, policies, clients[client], pod, port.ContainerPort) {
					allowed = append(allowed, short(client))
				}
			}
			if netpolicy.Allows(t, policies, stranger, pod, port.ContainerPort) {
				allowed = []string{"all"}
			}
			if len(allowed) > 0 {
				open[short(name)+" "+port.Name] = strings.Join(allowed, " ")
			}
		}
	}
	return open
}

func hasPort(pod *corev1.Pod, name string) bool {
	return slices.ContainsFunc(slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers), func(c corev1.Container) bool {
		return slices.ContainsFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.Name == name })
	})
}

// test/kubernetes compares the policies with the connections of running programs.
func TestNetworkPolicies(t *testing.T) {
	require.Equal(t, map[string]string{
		"injector https": "all", "operator webhook": "all", "sentry oidc": "all",
		"operator api":        "sidecar",
		"sentry grpc":         "operator placement scheduler-backup scheduler injector sidecar",
		"placement api":       "sidecar",
		"placement raft":      "placement",
		"scheduler api":       "scheduler-backup scheduler sidecar",
		"scheduler etcd-peer": "scheduler",
		"scheduler scaler":    "all", // of the namespace shop
		"injector metrics":    "all", "operator metrics": "all", "sentry metrics": "all",
		"placement metrics": "all", "scheduler metrics": "all", "scheduler-backup metrics": "all",
	}, openPorts(t, "dapr_sentry.oidc.enabled=true", "dapr_sentry.ports.targetPort=50003", "dapr_scheduler.ports.etcdGRPCPeerPort=2480",
		"dapr_scheduler.scaler.enabled=true", "dapr_scheduler.scaler.namespace=shop"))

	require.Equal(t, map[string]string{"sentry grpc": "all"}, openPorts(t,
		"dapr_sidecar_injector.hostNetwork=true", "global.rbac.namespaced=true", "global.actors.enabled=false", "global.scheduler.enabled=false",
		"networkPolicy.apiServer[0].ipBlock.cidr=10.2.0.0/28", "networkPolicy.monitoring[0].podSelector.matchLabels.app=prometheus"))

	require.Equal(t, map[string]string{
		"operator webhook": "all", "operator api": "sidecar", "sentry grpc": "operator placement scheduler-backup scheduler sidecar",
		"placement api": "sidecar", "placement raft": "placement", "scheduler api": "scheduler-backup scheduler sidecar",
	}, openPorts(t, "podMonitor.enabled=false", "alerts.enabled=false", "global.prometheus.enabled=false", "dapr_sidecar_injector.enabled=false",
		"dapr_scheduler.etcdEmbed=false", "dapr_scheduler.etcdClientEndpoints={etcd:2379}", "dapr_scheduler.scaler.enabled=true"))
}

func TestTheScalerAdmitsKEDAWherePlatformsRunIt(t *testing.T) {
	admits := func(namespace, app string, expressions ...string) bool {
		manifest := render(t, loadChart(t), append(expressions, "networkPolicy.enabled=true", "dapr_scheduler.scaler.enabled=true")...)
		policies := slices.Collect(maps.Values(decode[networkingv1.NetworkPolicy](t, manifest, "NetworkPolicy")))
		client := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Labels: map[string]string{"app": app}}}
		return netpolicy.Allows(t, policies, client, servicePods(t, manifest)["dapr-scheduler-server"], 50008)
	}
	for _, namespace := range []string{"keda", "kube-system", "openshift-keda"} {
		require.True(t, admits(namespace, "keda-operator"), namespace)
	}
	require.False(t, admits("kube-system", "other"))
	require.False(t, admits("shop", "keda-operator"))
	require.False(t, admits("kube-system", "keda-operator", "dapr_scheduler.scaler.namespace=autoscaling"))
}

// OpenShift's Prometheus limits each PodMonitor and each rule to its own namespace.
func TestEachListedNamespaceMonitorsItsSidecars(t *testing.T) {
	manifest := render(t, loadChart(t), append(slices.Clone(operations), "podMonitor.namespaces={shop,no}")...)
	var objects []string
	for doc := range strings.SplitSeq(manifest, "\n---\n") {
		var o metav1.PartialObjectMetadata
		require.NoError(t, yaml.Unmarshal([]byte(doc), &o))
		if o.Name != "dapr-sidecars" {
			require.NotContains(t, doc, "DaprDeadLetters")
			continue
		}
		objects = append(objects, o.Kind+" "+o.Namespace)
		require.NotContains(t, doc, "namespaceSelector")
		if o.Kind == "PrometheusRule" {
			metrics := regexp.MustCompile(`dapr_\w+(\{.*?\})*`).FindAllStringSubmatch(doc, -1)
			require.NotEmpty(t, metrics)
			for _, metric := range metrics {
				require.Regexp(t, `^\{namespace="`+o.Namespace+`"(,kind="[a-z-]+")?\}$`, metric[1], metric[0])
			}
		}
	}
	require.ElementsMatch(t, []string{"PodMonitor shop", "PodMonitor no", "PrometheusRule shop", "PrometheusRule no"}, objects)
}

func TestPodMonitorsFindThePortsOfMetrics(t *testing.T) {
	type podMonitor struct {
		APIVersion, Kind string
		Metadata         any
		Spec             struct {
			NamespaceSelector   struct{ Any bool }
			Selector            metav1.LabelSelector
			PodMetricsEndpoints []struct{ Port string }
		}
	}
	manifest := render(t, loadChart(t), operations...)
	monitors := decode[podMonitor](t, manifest, "PodMonitor")
	scrapers := func(pod *corev1.Pod) (names []string) {
		for name, m := range monitors {
			selector, err := metav1.LabelSelectorAsSelector(&m.Spec.Selector)
			require.NoError(t, err)
			inNamespace := m.Spec.NamespaceSelector.Any || pod.Namespace == target.Namespace
			if inNamespace && selector.Matches(labels.Set(pod.Labels)) && hasPort(pod, m.Spec.PodMetricsEndpoints[0].Port) {
				names = append(names, name)
			}
		}
		return names
	}
	for name, pod := range servicePods(t, manifest) {
		require.Equal(t, []string{"dapr-control-plane"}, scrapers(pod), name)
	}
	require.Equal(t, []string{"dapr-sidecars"}, scrapers(injectedPod(t, "shop", nil)))
	require.Empty(t, scrapers(injectedPod(t, "shop", map[string]string{"dapr.io/enable-metrics": "false"})))
}

// test/alerts tests the rules of the file.
func TestThePrometheusRuleHasTheRulesOfTheFile(t *testing.T) {
	type rules struct {
		Groups []struct {
			Name  string
			Rules []map[string]any
		}
	}
	rendered := func(expressions ...string) rules {
		r, err := loadChart(t).Template(t.Context(), Target{Release: "dapr", Namespace: "ops"}, values(t, slices.Concat(operations, expressions)...))
		require.NoError(t, err)
		var object struct{ Spec rules }
		require.NoError(t, yaml.Unmarshal([]byte(documents(t, r.Manifest)["PrometheusRule dapr"]), &object))
		return object.Spec
	}
	text, err := fs.ReadFile(embed.Chart(), "alerts.yaml")
	require.NoError(t, err)
	var file rules
	require.NoError(t, yaml.Unmarshal([]byte(strings.ReplaceAll(string(text), `namespace=~".+"`, `namespace="ops"`)), &file))
	require.Equal(t, file, rendered())

	left := func(expressions ...string) (names []any) {
		for _, group := range rendered(expressions...).Groups {
			for _, rule := range group.Rules {
				names = append(names, rule["alert"])
			}
		}
		return names
	}
	require.Equal(t, []any{"DaprOperatorDown", "DaprOperatorHasNoLeader", "DaprSentryDown", "DaprCertificateExpiresThisWeek", "DaprCertificateRenewalFailing", "DaprSidecarWithoutPlacement", "DaprWorkflowsStalled", "DaprWorkflowsUnverified", "DaprRemindersLost", "DaprComponentSaturated"},
		left("global.scheduler.awaitsStorage=true", "dapr_placement.scaleZero=true", "dapr_sidecar_injector.enabled=false",
			"alerts.disabled={DaprDeadLetters,DaprCertificateExpiresSoon}"))
	for chart, alert := range map[string]string{
		"dapr_operator": "DaprOperatorDown", "dapr_sidecar_injector": "DaprInjectorDown", "dapr_sentry": "DaprSentryDown", "dapr_placement": "DaprPlacementQuorumLost",
	} {
		require.NotContains(t, left(chart+".replicaCount=0"), alert)
		require.Contains(t, left(chart+".replicaCount=0", "global.ha.enabled=true"), alert, "HA overrides the number")
	}
}

// test/alerts tests the queries of the files.
func TestTheConfigMapsHaveTheDashboards(t *testing.T) {
	configMaps := decode[corev1.ConfigMap](t, render(t, loadChart(t), "grafanaDashboards.enabled=true"), "ConfigMap")
	for _, name := range []string{"dapr-sidecars", "dapr-workflows", "dapr-control-plane"} {
		text, err := fs.ReadFile(embed.Chart(), "dashboards/"+name+".json")
		require.NoError(t, err)
		got := configMaps[name+"-dashboard"]
		require.Equal(t, map[string]string{name + ".json": string(text)}, got.Data)
		require.Equal(t, "1", got.Labels["grafana_dashboard"])
		require.Equal(t, target.Namespace, got.Namespace)
	}
}

func TestTheBackupPassesTheRestrictedProfile(t *testing.T) {
	checkRestricted(t, servicePods(t, render(t, loadChart(t), operations...))["dapr-scheduler-backup"].Spec)
}

func TestRefusalsOfOperations(t *testing.T) {
	c := loadChart(t)
	for change, want := range map[string]string{
		"global.mtls.enabled=false":          "schedulerBackup.enabled needs global.mtls.enabled=true",
		"global.prometheus.enabled=false":    "needs global.prometheus.enabled=true",
		"alerts.disabled={DaprLate}":         `there is no alert "DaprLate"; the alerts are DaprOperatorDown, `,
		"schedulerBackup.schedule=0 3 * * *": "want six cron fields",
		"podMonitor.namespaces={Shop}":       "the name of a namespace",
		"grafanaDashboards.namespace=A b":    "the name of a namespace",
		"schedulerBackup.keep=0":             "schedulerBackup.keep",
	} {
		_, err := c.Template(t.Context(), target, values(t, slices.Concat(operations, []string{change})...))
		require.ErrorContains(t, err, want, change)
	}
	require.Contains(t, render(t, c, "schedulerBackup.enabled=true", "schedulerBackup.schedule=CRON_TZ=Europe/Rome 0 0 3 * * *"), `"--schedule=CRON_TZ=Europe/Rome 0 0 3 * * *"`)
}

// "helm upgrade --reuse-values" gives the chart the defaults of the installed one.
func TestTheDefaultsOfAnEarlierChart(t *testing.T) {
	renderWith := func(expressions ...string) error {
		parsed, err := loadChart(t).parse()
		require.NoError(t, err)
		for _, name := range []string{"networkPolicy", "podMonitor", "alerts", "grafanaDashboards", "schedulerBackup"} {
			delete(parsed.Values, name)
		}
		all, err := util.ToRenderValues(parsed, values(t, expressions...), common.ReleaseOptions{Name: "dapr", Namespace: "dapr-system"}, nil)
		require.NoError(t, err)
		_, err = engine.Render(parsed, all)
		return err
	}
	require.NoError(t, renderWith())
	require.NoError(t, renderWith("networkPolicy.enabled=true", "podMonitor.enabled=true", "alerts.enabled=true", "grafanaDashboards.enabled=true"))
	require.ErrorContains(t, renderWith("schedulerBackup.enabled=true"), "use --reset-then-reuse-values")
}
