package source

import (
	"context"
	"errors"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/scaledtozero"
	"github.com/hyperdapr/dapr/pkg/cli/doctor/finding"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi/addressed"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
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

var errNoControl = errors.New("a sidecar's API cannot stop or restart its app: use the tool that has started it, such as Docker Compose or systemd")

// addresses is the Place of sidecars of which nothing but the HTTP API can be reached.
type addresses struct{ remote }

func (addresses) Reach(context.Context) error           { return nil } // Each address fails by itself.
func (addresses) Restart(context.Context, string) error { return errNoControl }
func (addresses) Stop(context.Context, string) error    { return errNoControl }

func (addresses) Sleeping(context.Context, func(string) bool) []scaledtozero.App { return nil }

func (addresses) Traces(context.Context, local.TraceQuery) ([][]zipkin.Span, error) {
	return nil, ErrNoZipkin
}

func (addresses) Trace(context.Context, string) ([]zipkin.Span, error) { return nil, ErrNoZipkin }
func (addresses) TracedApps(context.Context) ([]string, error)         { return nil, ErrNoZipkin }

func (addresses) replica(sidecar sidecars.Sidecar) Replica {
	r := ofInstance(sidecar.Instance)
	r.OnlyAPI = true
	return r
}

func (a addresses) namespacesOf(ctx context.Context, id string) []string {
	return a.namespacesWithSidecar(ctx, id)
}

func (addresses) idleNamespaces(context.Context) []string { return nil }

func (addresses) flagsFor(args []string) (flags []string, ok bool) {
	return nil, addressed.Supports(args)
}
