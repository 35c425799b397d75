// Package reservedactor has the actor types dapr.internal.…, which the sidecar reserves for itself. No other package
// spells or parses them. They are stored and sent to other programs, so they never change.
package reservedactor

import "strings"

// Prefix begins each reserved actor type, and the name of each built-in workflow.
const Prefix = "dapr.internal."

// The kinds of the types that each app has. [Type] returns the whole name.
const (
	Workflow    = "workflow"    // workflow instances
	Activity    = "activity"    // runs of activities, and calls between the workers of replicas
	Retentioner = "retentioner" // the reminders that purge ended instances
	Sweeper     = "sweeper"     // the reminders that recover or expire many instances at once
	Worker      = "worker"      // hosted by the replicas with a worker, in an app with built-in workflows
	Unready     = "unready"     // hosted by the replicas that run activities although their app is not ready
	Queue       = "queue"       // the queues of maxRunning and of ordering keys
	Series      = "series"      // only state: the latest instance of a job whose instances must not overlap
	Delayed     = "delayed"     // only reminders: delayed events
)

// The names that are the same for all apps.
const (
	HandoverType = Prefix + "handover" // only calls: the messages of a handover between hosts
	StoreType    = Prefix + "store"    // only state: the id of the state store
	MCPPrefix    = Prefix + "mcp."     // begins the built-in workflows and activities of MCP servers
)

const (
	// MaxInstanceID limits the id of a workflow instance, in bytes.
	MaxInstanceID = 2048
	// MaxID limits the id of any reserved actor, in bytes. That of an activity adds two numbers to its instance's.
	MaxID = MaxInstanceID + 64
)

// RecoveryPrefix begins the name of the reminder that a Sweeper or a Workflow has while it has unfinished work.
const RecoveryPrefix = "recover-"

// TimerPrefix begins the name of a Workflow's reminder for a timer.
const TimerPrefix = "timer-"

// AttemptPrefix takes the place of TimerPrefix while the Workflow has an activity that pauses between two attempts.
const AttemptPrefix = "attempt-"

// Is reports whether a name begins with Prefix.
func Is(name string) bool { return strings.HasPrefix(name, Prefix) }

// IsKind reports whether an actor type is a reserved one with a kind, in any namespace.
func IsKind(actorType, kind string) bool {
	return Is(actorType) && strings.HasSuffix(actorType, "."+kind)
}

// NamespacePrefix returns what the reserved actor types of a namespace begin with.
func NamespacePrefix(namespace string) string { return Prefix + namespace + "." }

// InNamespace reports whether an actor type is a reserved one of a namespace.
func InNamespace(namespace, actorType string) bool {
	return strings.HasPrefix(actorType, NamespacePrefix(namespace))
}

// IsForeign reports whether an actor type is reserved, and not for this app.
func IsForeign(namespace, appID, actorType string) bool {
	return Is(actorType) && !strings.HasPrefix(actorType, Type(namespace, appID, ""))
}

// Type returns dapr.internal.NAMESPACE.APP.KIND.
func Type(namespace, appID, kind string) string {
	return Prefix + namespace + "." + appID + "." + kind
}

// Pattern returns a pattern for the types of a kind in all apps. wildcard matches any text, such as % in SQL.
func Pattern(wildcard, kind string) string { return Prefix + wildcard + "." + kind }

// Split is the reverse of Type. ok is false unless the type is a reserved one of the namespace.
func Split(namespace, actorType string) (appID, kind string, ok bool) {
	rest, ok := strings.CutPrefix(actorType, NamespacePrefix(namespace))
	if !ok {
		return "", "", false
	}
	if dot := strings.LastIndexByte(rest, '.'); dot >= 0 {
		return rest[:dot], rest[dot+1:], true
	}
	return rest, "", true
}
