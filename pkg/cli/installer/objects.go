package installer

import (
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
)

// resources maps the kinds in the chart to their API resource names. wide marks cluster-scoped
// kinds. Permissions are checked before the cluster is queried, so API discovery cannot be used.
var resources = map[schema.GroupKind]struct {
	name string
	wide bool
}{
	{Kind: "ConfigMap"}:                                                           {name: "configmaps"},
	{Kind: "PersistentVolumeClaim"}:                                               {name: "persistentvolumeclaims"},
	{Group: "networking.k8s.io", Kind: "NetworkPolicy"}:                           {name: "networkpolicies"},
	{Group: "monitoring.coreos.com", Kind: "PodMonitor"}:                          {name: "podmonitors"},
	{Group: "monitoring.coreos.com", Kind: "PrometheusRule"}:                      {name: "prometheusrules"},
	{Kind: "ResourceQuota"}:                                                       {name: "resourcequotas"},
	{Kind: "Secret"}:                                                              {name: "secrets"},
	{Kind: "Service"}:                                                             {name: "services"},
	{Kind: "ServiceAccount"}:                                                      {name: "serviceaccounts"},
	{Group: "apps", Kind: "Deployment"}:                                           {name: "deployments"},
	{Group: "apps", Kind: "StatefulSet"}:                                          {name: "statefulsets"},
	{Group: "policy", Kind: "PodDisruptionBudget"}:                                {name: "poddisruptionbudgets"},
	{Group: "dapr.io", Kind: "Configuration"}:                                     {name: "configurations"},
	{Group: "rbac.authorization.k8s.io", Kind: "Role"}:                            {name: "roles"},
	{Group: "rbac.authorization.k8s.io", Kind: "RoleBinding"}:                     {name: "rolebindings"},
	{Group: "rbac.authorization.k8s.io", Kind: "ClusterRole"}:                     {name: "clusterroles", wide: true},
	{Group: "rbac.authorization.k8s.io", Kind: "ClusterRoleBinding"}:              {name: "clusterrolebindings", wide: true},
	{Group: "admissionregistration.k8s.io", Kind: "MutatingWebhookConfiguration"}: {name: "mutatingwebhookconfigurations", wide: true},
}

// permissionsFor returns the permissions for the verbs on the objects. Kinds that are
// not in the chart are skipped: the cluster allows or refuses them later.
func permissionsFor(objects []*unstructured.Unstructured, verbs ...string) []kubernetes.Permission {
	var permissions []kubernetes.Permission
	for _, o := range objects {
		group := o.GroupVersionKind().Group
		r, known := resources[schema.GroupKind{Group: group, Kind: o.GetKind()}]
		if !known {
			continue
		}
		namespace := o.GetNamespace()
		if r.wide {
			namespace = ""
		}
		for _, verb := range verbs {
			permissions = append(permissions, kubernetes.Permission{Verb: verb, Group: group, Resource: r.name, Namespace: namespace})
		}
	}
	return permissions
}

// basePermissions returns the permissions that every installation needs: to apply
// CustomResourceDefinitions, and to store Helm's releases.
func basePermissions(namespace string) []kubernetes.Permission {
	var permissions []kubernetes.Permission
	for _, verb := range []string{"create", "get", "patch"} {
		permissions = append(permissions, kubernetes.Permission{Verb: verb, Group: "apiextensions.k8s.io", Resource: "customresourcedefinitions"})
	}
	for _, verb := range []string{"create", "delete", "get", "list", "update"} {
		permissions = append(permissions, kubernetes.Permission{Verb: verb, Resource: "secrets", Namespace: namespace})
	}
	return append(permissions, kubernetes.Permission{Verb: "update", Resource: "configmaps", Namespace: namespace}) // the trust bundle
}

// leasePermission returns the permission to delete the operator's lease, which is not part of the
// chart.
func leasePermission(namespace string) kubernetes.Permission {
	return kubernetes.Permission{Verb: "delete", Group: "coordination.k8s.io", Resource: "leases", Namespace: namespace}
}

// waitPermissions returns the permissions to see whether pods are ready.
func waitPermissions(namespace string) []kubernetes.Permission {
	return []kubernetes.Permission{
		{Verb: "list", Group: "apps", Resource: "deployments", Namespace: namespace},
		{Verb: "list", Group: "apps", Resource: "statefulsets", Namespace: namespace},
		{Verb: "list", Resource: "pods", Namespace: namespace},
	}
}
