package source

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/cli/doctor/finding"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi/addressed"
)

// AtAddresses returns the source of the sidecars that the user has named.
func AtAddresses(list *addressed.List, namespace string) Source {
	return Source{
		Addresses: list, Namespace: namespace, Flags: []string{"--" + addressed.Flag, list.String()},
		Examine: func(ctx context.Context) []finding.Finding { return examineAddresses(ctx, list) },
	}
}

func examineAddresses(ctx context.Context, list *addressed.List) (found []finding.Finding) {
	const check = "addresses"
	all, _ := list.All(ctx) // The caller notices the end of its context.
	for _, s := range all {
		f := finding.Finding{Check: check, Level: finding.OK, Found: s.Address + " is a sidecar of " + s.AppID}
		switch {
		case s.Err != nil:
			f.Level = finding.Error
			f.Found = s.Address + ": " + s.Err.Error()
			f.Fix = "check that the sidecar runs, that its HTTP port is published, and that DAPR_API_TOKEN has its token"
		case !s.HasSymptoms:
			f.Level = finding.Info
			f.Found = s.Address + " does not report failing work: it is of another release, or its API lists deny the metadata"
			f.NotChecked = "the failing work of " + s.AppID
		}
		found = append(found, f)
	}
	const beyondAPI = "metrics, hosts and the control plane"
	return append(found, finding.Finding{Check: check, Level: finding.Info, Found: "a sidecar's API does not show " + beyondAPI, NotChecked: beyondAPI})
}
