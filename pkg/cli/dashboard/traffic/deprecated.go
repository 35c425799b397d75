// Package traffic turns the metrics of sidecars into rates, errors and latencies.
//
// Deprecated: The code is in pkg/cli/internal/monitoring/traffic. This package stays for programs that import it.
package traffic

import "github.com/hyperdapr/dapr/pkg/cli/internal/monitoring/traffic"

// The kinds of nodes.
const (
	KindApp       = traffic.KindApp
	KindTopic     = traffic.KindTopic
	KindStore     = traffic.KindStore
	KindComponent = traffic.KindComponent
	KindEndpoint  = traffic.KindEndpoint
	KindActor     = traffic.KindActor
	KindWorkflow  = traffic.KindWorkflow
	KindJobs      = traffic.KindJobs
)

// History is how long samples are kept, and Window is the time over which a rate is averaged.
const (
	History = traffic.History
	Window  = traffic.Window
)

// Monitor reads the metrics of sidecars, and keeps the samples.
type Monitor = traffic.Monitor

// App is an app with its replicas.
type App = traffic.App

// Sidecar is the last known state of a replica.
type Sidecar = traffic.Sidecar

// Node is something that sends or receives.
type Node = traffic.Node

// Edge is a route of calls or events between two nodes.
type Edge = traffic.Edge

// Line is an edge as the map draws it.
type Line = traffic.Line

// Point is the traffic of an app in the Window before a time.
type Point = traffic.Point

// Rate is what has passed an edge, or what an app has handled.
type Rate = traffic.Rate
