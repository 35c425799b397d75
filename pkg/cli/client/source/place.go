package source

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/scaledtozero"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/local"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// Place does what differs between this machine, a cluster and the sidecars at given addresses. It acts on the
// namespace of its source. A list of something that a place cannot have is empty.
type Place interface {
	// Reach returns why the place cannot be used, or nil. A login to a cluster may need the terminal.
	Reach(ctx context.Context) error

	// Restart restarts a running app. In a cluster, Kubernetes replaces all its pods.
	Restart(ctx context.Context, id string) error
	// Stop stops a running app.
	Stop(ctx context.Context, id string) error

	// Absent returns the apps without a sidecar whose "dapr run -f" goes on, or has ended with their crash.
	Absent() ([]apps.Inactive, error)
	// FailedSteps returns a note for each step of a running run file whose last run has failed.
	FailedSteps() ([]apps.Inactive, error)
	// Sleeping returns the apps that are scaled to zero, without their demand. It returns none if the user may not list
	// workloads, which the doctor reports.
	Sleeping(ctx context.Context, runs func(id string) bool) []scaledtozero.App
	// AppsWithLogs returns the apps that have a log, which on this machine includes stopped ones.
	AppsWithLogs(ctx context.Context) ([]string, error)
	// ReadLogs passes the lines of apps and their sidecars to visit, which several goroutines may call. The lines of one log
	// come in their order. An error may concern only some of the logs.
	ReadLogs(ctx context.Context, q LogQuery, visit func(LogLine)) error

	// Traces returns the spans of the newest traces. A cluster's come from its project's trace store, or from its Zipkin.
	// On this machine, a trace that names no namespace is in all of them, and the namespace "" has all traces.
	Traces(ctx context.Context, q local.TraceQuery) ([][]zipkin.Span, error)
	// Trace returns the spans of one trace, whose id must be hexadecimal. That of another namespace is a *ForeignTraceError.
	Trace(ctx context.Context, id string) ([]zipkin.Span, error)
	// TracedApps returns the apps that have spans.
	TracedApps(ctx context.Context) ([]string, error)

	// MayHaveJobs is false where no scheduler has ever had a job or a delayed event, so that a listing need not start one.
	MayHaveJobs() bool
	// IsKeptRun reports whether the place is what a test run has left behind, where nothing is delivered any more.
	IsKeptRun() bool

	// replica describes a sidecar without asking it.
	replica(sidecar sidecars.Sidecar) Replica
	// namespacesOf returns the namespaces that have an app, or none if the user may not look.
	namespacesOf(ctx context.Context, id string) []string
	// idleNamespaces returns the namespace of each app that sleeps or has ended, as far as these can be read.
	idleNamespaces(ctx context.Context) []string
	// flagsFor returns the flags that make a command of dapr act on this kind of place, if it can.
	flagsFor(args []string) (flags []string, ok bool)
}

// Place returns the operations that depend on where the sidecars run.
func (s Source) Place() Place {
	switch {
	case s.InCluster():
		return cluster{remote{s}}
	case s.ByAddress():
		return addresses{remote{s}}
	}
	return machine{s}
}

// remote is a place that "dapr run" and "dapr test" do not manage.
type remote struct{ Source }

func (remote) Absent() ([]apps.Inactive, error)      { return nil, nil }
func (remote) FailedSteps() ([]apps.Inactive, error) { return nil, nil }
func (remote) MayHaveJobs() bool                     { return true }
func (remote) IsKeptRun() bool                       { return false }

func (r remote) AppsWithLogs(ctx context.Context) ([]string, error) { return r.AppIDs(ctx) }
