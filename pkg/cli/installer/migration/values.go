package migration

import (
	"maps"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
)

// translate returns the values of our chart for those that the user has given Dapr's. system is the Configuration of the
// control plane, or nil, and members the size of Dapr's scheduler.
func translate(daprs helm.Values, system *unstructured.Unstructured, members int) helm.Values {
	v := daprs.Clone()
	for _, path := range [][]string{
		// These name Dapr's images.
		{"global", "registry"},
		{"global", "tag"},
		{"dapr_sidecar_injector", "injectorImage"},
		// The certificates in the cluster may have been renewed since.
		{"dapr_sentry", "tls", "root"},
		{"dapr_sentry", "tls", "issuer"},
		// Our placement needs no disk, and could not read Dapr's log in the claims of the same name.
		{"dapr_placement", "cluster", "forceInMemoryLog"},
	} {
		v.Remove(path...)
	}
	// Whoever has begun with a copy of Dapr's defaults also has the names and labels of its chart.
	for chart := range v {
		for _, name := range []string{"image", "component", "nameOverride", "fullnameOverride"} {
			v.Remove(chart, name)
		}
	}
	found, _ := v.Lookup("global", "k8sLabels")
	labels, _ := found.(map[string]any)
	maps.DeleteFunc(labels, func(name string, _ any) bool { return strings.HasPrefix(name, "app.kubernetes.io/") })
	keepDefaults(v)
	if members > 1 {
		v.Put(3, "dapr_scheduler", "replicaCount")
	}
	if system == nil {
		return v
	}
	// Dapr's manual tells users to edit these in the cluster, and an upgrade would set them back.
	mtls, _, _ := unstructured.NestedMap(system.Object, "spec", "mtls")
	for _, name := range []string{"enabled", "workloadCertTTL", "allowedClockSkew"} {
		if value, set := mtls[name]; set {
			v.Put(value, "global", "mtls", name)
		}
	}
	return v
}

// change applies the user's flags. A null removes a value, also one that our chart does not know.
func (m *Migration) change(v helm.Values) error {
	if m.Change != nil {
		if err := m.Change(v); err != nil {
			return err
		}
	}
	prune(v)
	return nil
}

// prune removes nulls, and the maps that are empty without them.
func prune(tree map[string]any) {
	maps.DeleteFunc(tree, func(_ string, value any) bool {
		inner, isMap := value.(map[string]any)
		if !isMap || len(inner) == 0 {
			return value == nil
		}
		prune(inner)
		return len(inner) == 0
	})
}

func isSetTo(v helm.Values, want bool, path ...string) bool {
	value, _ := v.Lookup(path...)
	return value == want
}
