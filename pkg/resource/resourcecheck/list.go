package resourcecheck

import "github.com/hyperdapr/dapr/pkg/resource"

// moment says when a sidecar reports the mistakes of a check.
type moment int

const (
	// onLoad is a check that the sidecar runs from this list, whenever it has read its resources.
	onLoad moment = iota
	// onUse is a mistake that a building block reports when it applies the resource. The block knows more, such as the
	// values of secrets and the app's own subscriptions, and it may refuse the resource.
	onUse
	// never is a check that needs the apps of a run file.
	never
)

// checks is the list. test/resourcechecks gives a sample of each entry to "dapr lint" and to a sidecar, and expects both to report it.
var checks = []struct {
	name      string
	inSidecar moment
	run       func(*checker)
}{
	{"access policies without mTLS", onLoad, each((*checker).checkCallersAreKnown)},
	{"operations of access policies", onUse, each((*checker).checkOperations)},
	{"workflow access without mTLS", onUse, each((*checker).checkWorkflowCallersAreKnown)},
	{"workflow access without signing", onUse, each((*checker).checkRequiredEvents)},
	{"signing without mTLS", onLoad, each((*checker).checkSigning)},
	{"stores of secret scopes", onLoad, each((*checker).checkSecretScopes)},
	{"denied types", onLoad, each((*checker).checkDeniedTypes)},
	{"handlers of pipelines", onUse, each((*checker).checkPipelines)},
	{"pipeline of a gRPC app", onUse, each((*checker).checkAppPipeline)},
	{"sections without effect", onLoad, each((*checker).checkSections)},
	{"encryption", onUse, each((*checker).checkEncryption)},
	{"app IDs", never, each((*checker).checkAppIDs)},

	{"types and settings of components", onUse, each((*checker).checkSettings)},
	{"store for actors", onUse, each((*checker).checkFitsActors)},
	{"brokers of an outbox", onLoad, each((*checker).checkOutbox)},
	{"loops of secret stores", onLoad, each((*checker).checkSecretLoop)},
	{"secret store of an endpoint", onUse, each((*checker).checkEndpoint)},

	{"rules and metadata of subscriptions", onUse, each((*checker).checkSubscription)},
	{"misspelled metadata of subscriptions", onUse, each((*checker).checkMetadataNames)},
	{"broker and topic of a subscription", onUse, each((*checker).checkSubscribedTopic)},
	{"two subscriptions to a topic", onUse, each((*checker).checkOnlySubscription)},
	{"subscriber without a port", onUse, each((*checker).checkPort)},
	{"targets without scopes", onUse, each((*checker).checkTargetScopes)},
	{"targets that hold up events", onLoad, each((*checker).checkRuleTargets)},
	{"forbidden dead-letter topics", onLoad, each((*checker).checkDeadLetterTopic)},
	{"loops of dead letters", onLoad, each((*checker).checkDeadLetterLoop)},

	{"components of resiliency targets", onLoad, each((*checker).checkTargets)},
	{"policies of resiliency targets", onUse, (*checker).checkPolicyNames},

	{"name resolution", onUse, each((*checker).checkResolver)},
	{"lifecycle events", onLoad, each((*checker).checkLifecycleEvents)},
	{"keys of workflows", onLoad, each((*checker).checkKeys)},
	{"rates of activities", onLoad, each((*checker).checkRates)},
	{"rules for failures", onLoad, each((*checker).checkFailures)},
}

// each returns a check of all resources of one kind.
func each[T resource.Resource](check func(*checker, T)) func(*checker) {
	return func(c *checker) {
		for _, r := range resource.Select[T](c.Resources) {
			check(c, r)
		}
	}
}
