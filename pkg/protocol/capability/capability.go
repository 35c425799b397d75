// Package capability lists what a peer can do that an older one cannot, and how the wire shows it. Programs ask this
// table, never the peer's version: builds from source have none, and Dapr's programs count their own.
//
// An addition that an older peer can safely ignore, or whose absence reads as a zero value, needs no entry.
package capability

import (
	"net/http"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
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

// The commits that count as releases, in their order.
const (
	release1 = "0c7786f"
	release2 = "718692ba"
	release3 = "3742e113"
	release4 = "de52dc09"
	release6 = "9aea5319"
	release7 = "74165404"
)

// The peers.
const (
	sidecar   = "sidecar"
	scheduler = "scheduler"
	placement = "placement"
	operator  = "operator"
)

var (
	unimplemented = []codes.Code{codes.Unimplemented}
	noRoute       = []int{http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusNotImplemented}
)

// The capabilities. The type of each is the way in which a peer shows it.
var (
	// ResourceKinds lists and watches the kinds of resources other than Component. Only older operators of Dapr lack some.
	ResourceKinds = Call{Origin{operator, release1}, unimplemented}
	// StreamedInvocation is CallLocalStream. Only older sidecars of Dapr lack it.
	StreamedInvocation = Call{Origin{sidecar, release1}, unimplemented}
	// Upgrades carries WebSockets between sidecars. Dapr responds with Unknown.
	Upgrades = Call{Origin{sidecar, release2}, []codes.Code{codes.Unimplemented, codes.Unknown}}
	// HostWatch is WatchHosts. A scheduler without an address to announce lacks it too.
	HostWatch = Call{Origin{scheduler, release2}, unimplemented}
	// JobAdmin is schedulerapi.AdminService.
	JobAdmin = Call{Origin{scheduler, release2}, unimplemented}
	// Permits is schedulerapi.PermitsService.
	Permits = Call{Origin{scheduler, release2}, unimplemented}
	// Recovery is schedulerapi.RecoveryService and ReplicaService.
	Recovery = Call{Origin{scheduler, release3}, unimplemented}
	// Demand is schedulerapi.DemandService and ReportsService.
	Demand = Call{Origin{scheduler, release4}, unimplemented}
	// Wakeup is schedulerapi.WakeupService. The local service lacks it too.
	Wakeup = Call{Origin{scheduler, release4}, unimplemented}
	// Entries is schedulerapi.EntriesService.
	Entries = Call{Origin{scheduler, release7}, unimplemented}
	// DeliveryKeys starts a workflow, or raises an event at it, once for each delivery key.
	DeliveryKeys = Call{Origin{sidecar, release4}, unimplemented}
	// RaiseOrStart raises an event, and starts its workflow instance if needed.
	RaiseOrStart = Call{Origin{sidecar, release6}, unimplemented}
	// RunQueues keeps a workflow instance waiting until its queue admits it. A sidecar without it runs the instance.
	RunQueues = Call{Origin{sidecar, release7}, unimplemented}

	// DirectCalls accepts the connections of package direct.
	DirectCalls = Metadata{Origin{sidecar, release1}, DirectCallsKey}
	// DirectActors also accepts calls of actors on them.
	DirectActors = Metadata{Origin{sidecar, release2}, DirectActorsKey}
	// LeaderOnly follows the scheduler's leader, so WatchHosts names no other replica.
	LeaderOnly = Metadata{Origin{sidecar, release2}, LeaderOnlyKey}
	// TakesBack knows the result schedulerapi.GivenBack.
	TakesBack = Metadata{Origin{scheduler, release2}, TakesBackKey}
	// Leases is the protocol of package placementapi. Sidecars offer it too.
	Leases = Metadata{Origin{placement, release2}, leasesKey}
	// Reachability is the protocol of package reachability. Sidecars offer it too.
	Reachability = Metadata{Origin{placement, release4}, reachabilityKey}
	// PlannedShutdown ends its streams with this trailer when it is asked to stop, so that sidecars let their running
	// turns finish. Without it, they take the shutdown for a failure.
	PlannedShutdown = Metadata{Origin{placement, release7}, shutdownKey}
	// Failover tries other replicas when a stopping one refuses a service invocation. A caller without it would fail the
	// call, so it is never refused. An HTTP request has the key as a header.
	Failover = Metadata{Origin{sidecar, release6}, failoverKey}

	// OperatorRoutes are the HTTP routes for operators, to which later releases have added. API lists can deny them too.
	OperatorRoutes = Route{Origin{sidecar, release2}, noRoute}
	// Sessions accepts "dapr run --join", if its namespace has opted in.
	Sessions = Route{Origin{sidecar, release3}, append([]int{http.StatusBadRequest}, noRoute...)}

	// DelayedEvents keeps an event until it is due. A sidecar without it publishes at once.
	DelayedEvents = Field[topicapi.Listing]{Origin{sidecar, release4}, func(l topicapi.Listing) bool { return l.CanDelay }}

	// Sweeping recovers all workflow instances of a lost sidecar with one reminder.
	Sweeping = HostedType{Origin{sidecar, release4}, reservedactor.Sweeper}

	// Handover consults an actor's previous host before it activates the actor. For a sidecar without it, the previous
	// host deactivates the actor within the round of placement.
	Handover = Method{Origin{sidecar, release4}, "ask"}
	// RunningTurns confirms that a turn of an actor that has moved still runs. Callers cancel their calls to a sidecar
	// without it.
	RunningTurns = Method{Origin{sidecar, release6}, "runs"}

	// SubscriptionTargets sends events to actors and workflows. A sidecar without it would send them to an empty path.
	SubscriptionTargets = Guard{Origin{sidecar, release4}, "this_Subscription_needs_a_newer_sidecar"}
	// SubscriptionStarts knows orStart in a rule that raises events. A sidecar without it would start no instance.
	SubscriptionStarts = Guard{Origin{sidecar, release6}, "this_Subscription_needs_a_sidecar_that_knows_orStart"}
)
