// Package capability lists what Dapr's programs lack, and how the wire shows whether a peer has it. Programs ask this
// table, never the peer's version: builds from source have none, and Dapr's programs count their own.
//
// Our peers are Dapr and the previous release. An addition that they can safely ignore, or whose absence reads as a zero
// value, needs no entry.
package capability

import (
	"net/http"

	"google.golang.org/grpc/codes"
)

// The keys of gRPC metadata. An incompatible change needs another key.
const (
	LeaderOnlyKey   = "dapr-scheduler-leader-only"
	TakesBackKey    = "dapr-scheduler-takes-back"
	DirectCallsKey  = "dapr-direct"
	DirectActorsKey = "dapr-direct-actors"
	failoverKey     = "dapr-failover"
	leasesKey       = "dapr-placement-leases-v1"
	reachabilityKey = "dapr-placement-reach-v1"
	shutdownKey     = "dapr-placement-shutdown"
)

var (
	unimplemented = []codes.Code{codes.Unimplemented}
	noRoute       = []int{http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotImplemented}
)

// The capabilities. The type of each is the way in which a peer shows it.
var (
	// ResourceKinds lists and watches the kinds of resources other than Component. Only older operators of Dapr lack some.
	ResourceKinds = Call{unimplemented}
	// StreamedInvocation is CallLocalStream. Only older sidecars of Dapr lack it.
	StreamedInvocation = Call{unimplemented}
	// Upgrades carries WebSockets between sidecars. Dapr responds with Unknown.
	Upgrades = Call{[]codes.Code{codes.Unimplemented, codes.Unknown}}
	// HostWatch is WatchHosts. A scheduler without an address to announce lacks it too.
	HostWatch = Call{unimplemented}
	// JobAdmin is schedulerapi.AdminService.
	JobAdmin = Call{unimplemented}
	// Permits is schedulerapi.PermitsService.
	Permits = Call{unimplemented}
	// Recovery is schedulerapi.RecoveryService and ReplicaService.
	Recovery = Call{unimplemented}
	// Demand is schedulerapi.DemandService and ReportsService.
	Demand = Call{unimplemented}
	// Wakeup is schedulerapi.WakeupService. The local service lacks it too.
	Wakeup = Call{unimplemented}
	// Entries is schedulerapi.EntriesService.
	Entries = Call{unimplemented}

	// DirectCalls accepts the connections of package direct.
	DirectCalls = Metadata{DirectCallsKey}
	// DirectActors also accepts calls of actors on them.
	DirectActors = Metadata{DirectActorsKey}
	// LeaderOnly follows the scheduler's leader, so WatchHosts names no other replica.
	LeaderOnly = Metadata{LeaderOnlyKey}
	// TakesBack knows the result schedulerapi.GivenBack.
	TakesBack = Metadata{TakesBackKey}
	// Leases is the protocol of package placementapi. Sidecars offer it too.
	Leases = Metadata{leasesKey}
	// Reachability is the protocol of package reachability. Sidecars offer it too.
	Reachability = Metadata{reachabilityKey}
	// PlannedShutdown ends its streams with this trailer when it is asked to stop, so that sidecars let their running
	// turns finish. Without it, they take the shutdown for a failure.
	PlannedShutdown = Metadata{shutdownKey}
	// Failover tries other replicas when a stopping one refuses a service invocation. A caller without it would fail the
	// call, so it is never refused. An HTTP request has the key as a header.
	Failover = Metadata{failoverKey}

	// OperatorRoutes are the HTTP routes for operators. API lists can deny them too.
	OperatorRoutes = Route{noRoute}
	// Sessions accepts "dapr run --join", if its namespace has opted in.
	Sessions = Route{append([]int{http.StatusBadRequest}, noRoute...)}

	// Handover consults an actor's previous host before it activates the actor. For a sidecar without it, the previous
	// host deactivates the actor within the round of placement.
	Handover = Method{"ask"}
	// RunningTurns confirms that a turn of an actor that has moved still runs. Callers cancel their calls to a sidecar
	// without it.
	RunningTurns = Method{"runs"}

	// SubscriptionTargets sends events to actors and workflows. A sidecar without it would send them to an empty path.
	SubscriptionTargets = Guard{"this_Subscription_needs_a_newer_sidecar"}
	// SubscriptionStarts takes its place in a Subscription with orStart that comes from the previous release's operator.
	SubscriptionStarts = Guard{"this_Subscription_needs_a_sidecar_that_knows_orStart"}
)
