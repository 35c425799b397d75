package doctor

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

func memory(size string) corev1.ResourceList {
	return corev1.ResourceList{corev1.ResourceMemory: resource.MustParse(size)}
}

// inProduction is a cluster that follows the guide. Replica N of each service runs on node N, which is in zone N.
func inProduction(t *testing.T) *world {
	t.Helper()
	w := sound(t)
	w.production = true
	for _, n := range []string{"0", "1", "2", "3"} {
		w.objects["node "+n] = &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "node" + n, Labels: map[string]string{corev1.LabelTopologyZone: "zone" + n}}}
	}
	for _, g := range guidelines {
		delete(w.objects, "pod "+g.name)
		for _, n := range []string{"0", "1", "2"} {
			pod := servicePod(g.name, "1.2.3")
			pod.Name, pod.Spec.NodeName = g.name+"-"+n, "node"+n
			pod.Spec.Containers[0].Resources.Requests = memory(g.memory)
			w.objects["pod "+pod.Name] = pod
		}
		selector := metav1.LabelSelector{MatchLabels: map[string]string{"app": g.name}}
		w.objects["budget "+g.name] = &policyv1.PodDisruptionBudget{ObjectMeta: meta(system, g.name), Spec: policyv1.PodDisruptionBudgetSpec{Selector: &selector}}
		w.objects["policy "+g.name] = &networkingv1.NetworkPolicy{ObjectMeta: meta(system, g.name), Spec: networkingv1.NetworkPolicySpec{
			PodSelector: selector, PolicyTypes: []networkingv1.PolicyType{networkingv1.PolicyTypeIngress},
		}}
	}
	backup := servicePod(backupService, "1.2.3")
	backup.Spec.Containers[0].Ports = []corev1.ContainerPort{{Name: "metrics", ContainerPort: 9090}}
	w.objects["pod "+backupService] = backup
	w.backedUp(today.Add(-time.Hour), today.Add(-time.Minute))
	w.savedAt(today)
	w.app().Spec.Containers[1].Resources.Requests = memory("64Mi")
	w.add(`{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: prometheusrules.monitoring.coreos.com}}`)
	w.add(`{apiVersion: monitoring.coreos.com/v1, kind: PodMonitor, metadata: {name: dapr-control-plane, namespace: dapr-system}}`)
	w.add(`{apiVersion: monitoring.coreos.com/v1, kind: PrometheusRule, metadata: {name: dapr, namespace: dapr-system}}`)
	return w
}

func (w *world) backedUp(made, due time.Time) {
	w.metrics = fmt.Sprintf("# HELP\ndapr_scheduler_backup_due_timestamp %g\ndapr_scheduler_backup_success_timestamp %g\n", float64(due.Unix()), float64(made.Unix()))
}

func (w *world) remove(kind string) {
	w.resources = slices.DeleteFunc(w.resources, func(o runtime.Object) bool { return o.(*unstructured.Unstructured).GetKind() == kind })
}

func (w *world) removeAll(prefix string) {
	maps.DeleteFunc(w.objects, func(name string, _ runtime.Object) bool { return strings.HasPrefix(name, prefix) })
}

// departures returns the findings of productionChecks that are not OK.
func (w *world) departures() []Finding {
	return slices.DeleteFunc(w.examine(), func(f Finding) bool {
		return f.Level == OK || !slices.ContainsFunc(productionChecks, func(c check[*snapshot]) bool { return c.name == f.Check })
	})
}

func TestAClusterThatFollowsTheGuide(t *testing.T) {
	found := inProduction(t).examine()
	require.Equal(t, Summary{OK: len(found)}, Summarize(found), "%+v", found)
	require.Equal(t, "the scheduler's last backup is from 2026-02-28T23:00:00Z", found[len(found)-1].Found)
}

func TestEveryDepartureFromTheGuide(t *testing.T) {
	chart, err := helm.Load(embed.Chart(), "1.2.3")
	require.NoError(t, err)
	const scheduler, placement = kubernetes.Scheduler, "dapr-placement-server"
	checked := make(map[string]bool)
	for _, tt := range []struct {
		check      string
		departs    func(*world)
		level      Level
		found, fix string
	}{
		{"sizes", func(w *world) {
			for _, n := range []string{"-0", "-1", "-2"} {
				w.servicePod(scheduler + n).Spec.Containers[0].Resources.Requests = memory("32Mi")
			}
		}, Warning, "requests of dapr-scheduler-server are below", "--set dapr_scheduler.resources.requests.memory=512Mi"},
		{"sidecar-sizes", func(w *world) { w.objects["app"] = appPod("1.2.3") },
			Warning, "the sidecars of shop/orders request no memory", "dapr.io/sidecar-memory-request"},
		{"replicas", func(w *world) {
			for _, pod := range []string{placement + "-2", injector + "-2", "dapr-sentry-1", "dapr-sentry-2"} {
				w.servicePod(pod).Status.Phase = corev1.PodFailed
			}
		}, Warning, "too few replicas run for dapr-placement-server, dapr-sentry", "--enable-ha"},
		{"replicas", func(w *world) { w.removeAll("budget dapr-sentry") }, Warning, "no disruption budget protects dapr-sentry", "--enable-ha"},
		{"spread", func(w *world) {
			w.servicePod(scheduler + "-2").Spec.NodeName = "node1"
			w.servicePod("dapr-sentry-2").Spec.NodeName = "node1" // it needs no majority
		}, Warning, "the loss of the node node1 would stop dapr-scheduler-server", "--set global.ha.topologyKey=kubernetes.io/hostname"},
		{"spread", func(w *world) {
			w.servicePod(placement + "-2").Spec.NodeName = "node3"
			w.objects["node 3"].(*corev1.Node).Labels[corev1.LabelTopologyZone] = "zone0"
		}, Warning, "the loss of the zone zone0 would stop dapr-placement-server", "topology.kubernetes.io/zone"},
		{"spread", func(w *world) { w.forbidden = []string{"nodes"} }, Info, "not checked: list the nodes", ""},
		{"mtls", func(w *world) {
			w.remove("Configuration")
			w.add(`{apiVersion: dapr.io/v1alpha1, kind: Configuration, metadata: {name: daprsystem, namespace: dapr-system}, spec: {mtls: {enabled: false}}}`)
		}, Warning, "mTLS is off", "--set global.mtls.enabled=true"},
		{"network-policies", func(w *world) {
			w.removeAll("policy dapr-sentry")
			w.objects["policy "+scheduler].(*networkingv1.NetworkPolicy).Spec.PolicyTypes[0] = networkingv1.PolicyTypeEgress
		}, Warning, "who connects to dapr-scheduler-server, dapr-sentry", "--set networkPolicy.enabled=true"},
		{"monitoring", func(w *world) { w.remove("CustomResourceDefinition") }, Info, "has no Prometheus Operator", "alerts.yaml"},
		{"monitoring", func(w *world) { w.remove("PodMonitor") }, Warning, "PodMonitors are not installed", "--set podMonitor.enabled=true"},
		{"monitoring", func(w *world) { w.remove("PrometheusRule") }, Warning, "alert rules are not installed", "--set alerts.enabled=true"},
		{"backup", func(w *world) { w.removeAll("pod " + backupService) }, Warning, "has no scheduled backup", "--set schedulerBackup.enabled=true"},
		{"backup", func(w *world) { w.removeAll("pod dapr-scheduler") }, Info, "nothing to back up", ""},
		{"backup", func(w *world) { w.servicePod(backupService).Spec.Containers[0].Ports = nil }, Info, "has no metrics", "backup list"},
		{"backup", func(w *world) { w.backedUp(time.Unix(0, 0), today) }, Warning, "has succeeded yet", "kubectl logs"},
		{"backup", func(w *world) { w.backedUp(today.Add(-2*time.Hour), today.Add(-time.Hour)) },
			Warning, "backups fail; the last one is from 2026-02-28T22:00:00Z", "kubectl logs"},
	} {
		checked[tt.check] = true
		t.Run(tt.found, func(t *testing.T) {
			w := inProduction(t)
			tt.departs(w)
			found := w.departures()
			require.Len(t, found, 1)
			require.Equal(t, tt.check, found[0].Check)
			require.Equal(t, tt.level, found[0].Level)
			require.Contains(t, found[0].Found, tt.found)
			require.Contains(t, found[0].Fix, tt.fix)
			for _, set := range strings.Split(found[0].Fix, "--set ")[1:] {
				name, _, _ := strings.Cut(set, "=")
				_, known := chart.Defaults().Lookup(strings.Split(name, ".")...)
				require.True(t, known, "the chart has no value %s", name)
			}
		})
	}
	require.Len(t, checked, len(productionChecks))
}

func TestProductionInOneNamespace(t *testing.T) {
	w := inProduction(t)
	w.only, w.objects["app"] = "shop", appPod("1.2.3")
	w.app().Status = corev1.PodStatus{Phase: corev1.PodPending} // a running sidecar would be called
	found := w.departures()
	require.Len(t, found, 2)
	require.Contains(t, found[0].Found, "the control plane is not checked")
	require.Equal(t, "sidecar-sizes", found[1].Check)
}

func TestTheGuideHasTheSizes(t *testing.T) {
	guide, err := os.ReadFile("../../../docs/guide/control-plane.md")
	require.NoError(t, err)
	for _, g := range guidelines {
		require.Contains(t, string(guide), fmt.Sprintf("| `%s` | %s |", g.chart, g.memory))
	}
}
