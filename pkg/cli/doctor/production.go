package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// productionChecks compare a cluster with docs/guide/production.md. What they find works today, so it is no error.
var productionChecks = []check[*snapshot]{
	{"sizes", checkSizes},
	{"sidecar-sizes", checkSidecarSizes},
	{"replicas", checkReplicas},
	{"spread", checkSpread},
	{"mtls", checkMTLS},
	{"network-policies", checkNetworkPolicies},
	{"monitoring", checkMonitoring},
	{"backup", checkBackup},
}

// namespaceProductionChecks are the production checks for a user who may not see the whole cluster.
var namespaceProductionChecks = []check[*snapshot]{
	{"sizes", func(context.Context, *snapshot) ([]Finding, error) {
		return []Finding{unchecked("the control plane and other namespaces", info("the control plane is not checked against the production guide, because you may not see it")).
			WithFix(`ask the cluster's administrator to run "dapr doctor -k --production"`)}, nil
	}},
	{"sidecar-sizes", checkSidecarSizes},
}

// A guideline is what the guide asks of one service.
type guideline struct {
	name, chart string
	// memory is the smallest request.
	memory string
	// needsMajority says that the service stops when half of its replicas do.
	needsMajority bool
}

var guidelines = []guideline{
	{"dapr-operator", "dapr_operator", "128Mi", false},
	{"dapr-sentry", "dapr_sentry", "64Mi", false},
	{injector, "dapr_sidecar_injector", "64Mi", false},
	{"dapr-placement-server", "dapr_placement", "128Mi", true},
	{kubernetes.Scheduler, "dapr_scheduler", "512Mi", true},
}

// An installed service has at least one pod.
type installed struct {
	guideline
	pods []*corev1.Pod
}

func (s *snapshot) installed() (all []installed) {
	for _, g := range guidelines {
		if pods := s.podsOf(g.name); len(pods) > 0 {
			g.needsMajority = g.needsMajority && !usesPostgreSQL(pods[0])
			all = append(all, installed{g, pods})
		}
	}
	return all
}

// podsOf returns the pods of a service that have not ended.
func (s *snapshot) podsOf(service string) (pods []*corev1.Pod) {
	for i := range s.pods {
		if pod := &s.pods[i]; pod.Namespace == s.namespace && pod.Labels["app"] == service && kubernetes.PodActive(pod) {
			pods = append(pods, pod)
		}
	}
	return pods
}

// containerOf returns nil if the pod has no container with the name.
func containerOf(pod *corev1.Pod, name string) *corev1.Container {
	all := slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers)
	if i := slices.IndexFunc(all, func(c corev1.Container) bool { return c.Name == name }); i >= 0 {
		return &all[i]
	}
	return nil
}

// upgradeWith returns the command that sets values of the chart.
func (s *snapshot) upgradeWith(values ...string) string {
	return s.reinstall() + " --set " + strings.Join(values, " --set ")
}

func checkSizes(_ context.Context, s *snapshot) ([]Finding, error) {
	var small, values []string
	for _, service := range s.installed() {
		c := containerOf(service.pods[0], service.name)
		if c != nil && c.Resources.Requests.Memory().Cmp(resource.MustParse(service.memory)) < 0 {
			small = append(small, service.name)
			values = append(values, service.chart+".resources.requests.memory="+service.memory)
		}
	}
	if len(small) > 0 {
		return []Finding{warn("the memory requests of %s are below those for production", few(small)).
			WithEffect("a node that runs out of memory first evicts the pods that use more than they request").WithFix("%s", s.upgradeWith(values...))}, nil
	}
	return []Finding{okay("the control plane requests enough memory")}, nil
}

func checkSidecarSizes(_ context.Context, s *snapshot) ([]Finding, error) {
	var apps []string
	for i := range s.pods {
		pod := &s.pods[i]
		if c := containerOf(pod, inject.ContainerName); c != nil && kubernetes.PodActive(pod) && c.Resources.Requests.Memory().IsZero() {
			apps = append(apps, pod.Namespace+"/"+inject.AppID(pod.Annotations))
		}
	}
	if slices.Sort(apps); len(apps) > 0 {
		return []Finding{warn("the sidecars of %s request no memory", few(slices.Compact(apps))).
			WithEffect("their nodes can be overcommitted, and evict these pods early").
			WithFix("add the annotations dapr.io/sidecar-memory-request: 64Mi and dapr.io/sidecar-cpu-request: 100m to their pod templates")}, nil
	}
	return []Finding{okay("all sidecars request memory")}, nil
}

// survives reports whether the service works after it has lost so many pods.
func (i installed) survives(lost int) bool { return i.worksWith(len(i.pods)-lost, len(i.pods)) }

// worksWith reports whether the service works while only some of its replicas are ready.
func (g guideline) worksWith(ready, replicas int) bool {
	if g.needsMajority {
		return 2*ready > replicas
	}
	return ready > 0
}

// usesPostgreSQL reports whether a pod is a scheduler that has no etcd beside its database.
func usesPostgreSQL(pod *corev1.Pod) bool {
	store, moving := installer.ConfiguredJobStore(&appsv1.StatefulSet{Spec: appsv1.StatefulSetSpec{Template: corev1.PodTemplateSpec{Spec: pod.Spec}}})
	return store == schedulerapi.StorePostgreSQL && !moving
}

func selects(selector *metav1.LabelSelector, pod *corev1.Pod) bool {
	parsed, err := metav1.LabelSelectorAsSelector(selector)
	return err == nil && parsed.Matches(labels.Set(pod.Labels))
}

// checkSpread looks for a node or a zone whose loss would stop a service that has replicas.
func checkSpread(ctx context.Context, s *snapshot) ([]Finding, error) {
	nodes, err := s.Client.Clientset.CoreV1().Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the nodes: %w", err)
	}
	zoneOf, zones := make(map[string]string), make(map[string]bool)
	for i := range nodes.Items {
		if zone := nodes.Items[i].Labels[corev1.LabelTopologyZone]; zone != "" {
			zoneOf[nodes.Items[i].Name] = zone
			zones[zone] = true
		}
	}
	apart := func(key string) string {
		return s.upgradeWith("global.ha.podAntiAffinityPolicy=required", "global.ha.topologyKey="+key)
	}
	var found []Finding
	for _, service := range s.installed() {
		if !service.survives(1) {
			continue // checkReplicas reports it
		}
		node := service.weakSpot(func(node string) string { return node })
		zone := service.weakSpot(func(node string) string { return zoneOf[node] })
		switch {
		case node != "":
			found = append(found, warn("the loss of the node %s would stop %s", node, service.name).
				WithFix("with three nodes or more: %s", apart(corev1.LabelHostname)))
		case zone != "" && len(zones) >= 3: // one of two zones always has a majority
			found = append(found, warn("the loss of the zone %s would stop %s", zone, service.name).
				WithFix("%s; a pod with a volume changes its zone only with a new volume", apart(corev1.LabelTopologyZone)))
		}
	}
	if len(found) == 0 {
		found = append(found, okay("no service with replicas depends on one node"))
	}
	return found, nil
}

// weakSpot returns a node or a zone without which the service stops, or "".
func (i installed) weakSpot(domainOf func(node string) string) string {
	pods := make(map[string]int)
	for _, pod := range i.pods {
		domain := domainOf(pod.Spec.NodeName)
		pods[domain]++
		if domain != "" && !i.survives(pods[domain]) {
			return domain
		}
	}
	return ""
}

func checkMTLS(ctx context.Context, s *snapshot) ([]Finding, error) {
	m, err := s.Client.MTLS(ctx)
	switch {
	case err != nil:
		return nil, err
	case !m.Enabled:
		return []Finding{warn("mTLS is off").WithEffect("any pod can call any app, and read the jobs of all apps").
			WithFix("%s; then restart your apps", s.upgradeWith("global.mtls.enabled=true"))}, nil
	}
	return []Finding{okay("mTLS is on")}, nil
}

func checkNetworkPolicies(ctx context.Context, s *snapshot) ([]Finding, error) {
	policies, err := s.Client.Clientset.NetworkingV1().NetworkPolicies(s.namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the NetworkPolicies: %w", err)
	}
	var open []string
	for _, service := range s.installed() {
		isolates := func(p networkingv1.NetworkPolicy) bool {
			return slices.Contains(p.Spec.PolicyTypes, networkingv1.PolicyTypeIngress) && selects(&p.Spec.PodSelector, service.pods[0])
		}
		if !slices.ContainsFunc(policies.Items, isolates) {
			open = append(open, service.name)
		}
	}
	if len(open) > 0 {
		return []Finding{warn("no NetworkPolicy limits who connects to %s", few(open)).WithFix("%s", s.upgradeWith("networkPolicy.enabled=true"))}, nil
	}
	return []Finding{okay("NetworkPolicies select all services; they need a network plugin that enforces them")}, nil
}

// checkMonitoring looks for the chart's objects for the Prometheus Operator.
func checkMonitoring(ctx context.Context, s *snapshot) ([]Finding, error) {
	const operator, azure = "monitoring.coreos.com", "azmonitoring.coreos.com"
	var failure error
	exists := func(group, plural, namespace, name string) bool {
		kind := schema.GroupVersionResource{Group: group, Version: "v1", Resource: plural}
		_, err := s.Client.Dynamic.Resource(kind).Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
		if err != nil && !apierrors.IsNotFound(err) {
			failure = fmt.Errorf("read %s/%s: %w", plural, name, err)
		}
		return err == nil
	}
	hasOperator := exists("apiextensions.k8s.io", "customresourcedefinitions", "", "prometheusrules."+operator)
	scraped := exists(operator, "podmonitors", s.namespace, "dapr-control-plane") || exists(azure, "podmonitors", s.namespace, "dapr-control-plane")
	alerted := exists(operator, "prometheusrules", s.namespace, "dapr")
	switch {
	case failure != nil:
		return nil, failure
	case !hasOperator:
		return []Finding{unchecked("monitoring", info("the cluster has no Prometheus Operator, so the alerts cannot be checked")).
			WithFix("load the chart's file alerts.yaml into your monitoring system")}, nil
	case !scraped:
		return []Finding{warn("the chart's PodMonitors are not installed").WithEffect("unless you scrape the pods in another way, nobody learns of a failure").
			WithFix("%s", s.upgradeWith("podMonitor.enabled=true", "alerts.enabled=true"))}, nil
	case !alerted:
		return []Finding{warn("the chart's alert rules are not installed").WithFix("%s", s.upgradeWith("alerts.enabled=true"))}, nil
	}
	return []Finding{okay("the PodMonitors and the alert rules are installed")}, nil
}
