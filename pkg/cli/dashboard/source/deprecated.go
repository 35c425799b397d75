// Package source has the value through which the dashboard reaches this machine or a cluster.
//
// Deprecated: The code is in pkg/cli/internal/monitoring/source. This package stays for programs that import it.
package source

import "github.com/hyperdapr/dapr/pkg/cli/internal/monitoring/source"

// Source is one namespace of this machine or of a cluster.
type Source = source.Source

// Replica is one sidecar with its app.
type Replica = source.Replica

// PodNotRunning is a value of Replica.Down.
const PodNotRunning = source.PodNotRunning

// The errors for a sidecar without metrics, and for a namespace without Zipkin.
var (
	ErrNoMetrics = source.ErrNoMetrics
	ErrNoZipkin  = source.ErrNoZipkin
)
