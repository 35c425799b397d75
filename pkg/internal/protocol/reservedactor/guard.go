package reservedactor

// TargetsGuard is the match of a rule that the operator appends to a Subscription with an actor or a workflow as target.
// A sidecar that knows targets removes the rule. An older one cannot compile it and ignores the Subscription, where it
// would otherwise send the events to an empty path.
const TargetsGuard = "this_Subscription_needs_a_newer_sidecar"
