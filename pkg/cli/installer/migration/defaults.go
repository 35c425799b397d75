package migration

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
)

// daprsDefault is a value whose default in Dapr's chart is not ours.
type daprsDefault struct {
	name  string
	value any
	// keep is set for those that apps would notice. The migration sets them to Dapr's.
	keep bool
}

func (d daprsDefault) path() []string { return strings.Split(d.name, ".") }

// daprsDefaults leaves out the names of images and labels, and values that are only written otherwise.
func daprsDefaults() []daprsDefault {
	const virtualNodes = `[{"effect":"NoSchedule","key":"alibabacloud.com/eci"},{"effect":"NoSchedule","key":"azure.com/aci"},` +
		`{"effect":"NoSchedule","key":"aws"},{"effect":"NoSchedule","key":"huawei.com/cci"}]`
	all := []daprsDefault{
		{"dapr_sidecar_injector.nativeSidecar", false, true},
		{"dapr_sidecar_injector.sidecarCPURequest", "", true},
		{"dapr_sidecar_injector.sidecarMemoryRequest", "", true},
		{"dapr_sidecar_injector.sidecarDropALLCapabilities", false, true},
		{"dapr_sidecar_injector.ignoreEntrypointTolerations", virtualNodes, true},
		{"dapr_sidecar_injector.kubeClusterDomain", "cluster.local", true},
		{"dapr_operator.watchInterval", "0", true},
		{"dapr_rbac.secretReader.enabled", true, true},
		{"global.seccompProfile", "", false},
		{"dapr_sentry.tls.trustDomain", "cluster.local", false},
		{"dapr_placement.cluster.forceInMemoryLog", false, false},
		{"dapr_scheduler.etcdSnapshotCount", 100000, false},
		{"dapr_scheduler.etcdMaxSnapshots", 10, false},
		{"dapr_scheduler.etcdMaxWals", 10, false},
	}
	for _, service := range []string{"operator", "placement", "scheduler", "sentry", "sidecar_injector"} {
		all = append(all, daprsDefault{"dapr_" + service + ".resources.requests", map[string]any{}, false})
	}
	return all
}

// keepDefaults sets the values that apps would notice, unless the user has.
func keepDefaults(v helm.Values) {
	for _, d := range daprsDefaults() {
		if _, given := v.Lookup(d.path()...); d.keep && !given {
			v.Put(d.value, d.path()...)
		}
	}
}

// compareDefaults returns the names of the values that keep Dapr's default, and a line for each one that changes. daprs and
// ours are the values that the two releases are given.
func compareDefaults(daprs, ours helm.Values) (kept, changed []string, _ error) {
	for _, d := range daprsDefaults() {
		before, given := daprs.Lookup(d.path()...)
		if !given {
			before = d.value
		}
		after, set := ours.Lookup(d.path()...)
		if !set {
			var err error
			if after, err = ourDefault(d.path()); err != nil {
				return nil, nil, err
			}
		}
		switch from, to := written(before), written(after); {
		case from != to:
			changed = append(changed, fmt.Sprintf("%s: from %s to %s", d.name, from, to))
		case !given:
			kept = append(kept, d.name)
		}
	}
	return kept, changed, nil
}

func ourDefault(path []string) (any, error) {
	file := "values.yaml"
	if path[0] != "global" {
		file, path = "charts/"+path[0]+"/values.yaml", path[1:]
	}
	text, err := fs.ReadFile(embed.Chart(), file)
	var defaults helm.Values
	if err == nil {
		err = yaml.Unmarshal(text, &defaults)
	}
	if err != nil {
		return nil, fmt.Errorf("read the chart's defaults: %w", err)
	}
	value, _ := defaults.Lookup(path...)
	return value, nil
}

func written(value any) string {
	text, _ := json.Marshal(value) // values come from YAML
	return string(text)
}
