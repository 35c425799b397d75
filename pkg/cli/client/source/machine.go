package source

import (
	"context"
	"os"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/scaledtozero"
	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// machine is the Place of a runtime directory.
type machine struct{ Source }

func (machine) Reach(context.Context) error { return nil }

func (m machine) Restart(ctx context.Context, id string) error {
	return apps.Restart(ctx, m.Layout, m.onlyNamespace(), id)
}

func (m machine) Stop(ctx context.Context, id string) error {
	return apps.Stop(ctx, m.Layout, m.onlyNamespace(), id)
}

func (m machine) onlyNamespace() sidecarapi.Namespace {
	return sidecarapi.Namespace{Name: m.Namespace, Only: true}
}

func (m machine) Absent() ([]apps.Inactive, error) {
	all, err := apps.AllInactive(m.Layout)
	return slices.DeleteFunc(all, m.isElsewhere), err
}

func (m machine) FailedSteps() ([]apps.Inactive, error) {
	all, err := apps.FailedSteps(m.Layout)
	return slices.DeleteFunc(all, m.isElsewhere), err
}

func (m machine) isElsewhere(a apps.Inactive) bool { return a.InNamespace() != m.Namespace }

func (machine) Sleeping(context.Context, func(string) bool) []scaledtozero.App { return nil }

func (m machine) AppsWithLogs(context.Context) ([]string, error) {
	return logs.AppsWithLogs(m.LogLayout())
}

func (m machine) Traces(ctx context.Context, q local.TraceQuery) ([][]zipkin.Span, error) {
	q.Namespace = m.Namespace
	return local.Traces(ctx, m.Layout, m.Env, q)
}

func (m machine) Trace(ctx context.Context, id string) ([]zipkin.Span, error) {
	spans, err := local.Trace(ctx, m.Layout, m.Env, id)
	namespaces := NamespacesOf(spans)
	if m.Namespace != "" && len(namespaces) > 0 && !slices.Contains(namespaces, m.Namespace) {
		return nil, &ForeignTraceError{ID: spans[0].TraceID, Namespace: namespaces[0]}
	}
	return spans, err
}

func (m machine) TracedApps(ctx context.Context) ([]string, error) {
	return local.TracedApps(ctx, m.Layout, m.Env, m.Namespace)
}

func (m machine) MayHaveJobs() bool {
	marks, _ := os.ReadDir(localservice.JobsMarks(m.Layout.LocalService())) // The directory comes with the first job.
	return len(marks) > 0
}

func (m machine) IsKeptRun() bool { return layout.Exists(testapi.KeptAppsFolder(m.Layout.Root)) }

func (machine) replica(sidecar sidecars.Sidecar) Replica { return ofInstance(sidecar.Instance) }

func (m machine) namespacesOf(ctx context.Context, id string) []string {
	return m.namespacesWithSidecar(ctx, id)
}

func (m machine) idleNamespaces(context.Context) (names []string) {
	inactive, _ := apps.AllInactive(m.Layout) // The namespaces with sidecars are useful without these.
	for _, app := range inactive {
		names = append(names, app.InNamespace())
	}
	return names
}

func (machine) flagsFor([]string) (flags []string, ok bool) { return nil, true }
