package mutations

const (
	outboundQueueFile  = "runtime/outbound/queue.go"
	admissionQueueFile = "runtime/admission/queue.go"
)

var onlyBursts = []string{"-features=^bursts$", "-histories=30"}

// overloadBugs are in the queues of components, and in the pacing of stored work.
var overloadBugs = []bug{
	{
		name: "overload: a timeout includes the wait for a connection", file: outboundQueueFile,
		old: "	if t.queue == nil {\n		return limit(", new: "if BUG || t.queue == nil {\nreturn limit(",
	},
	{
		name: "overload: a timeout includes the wait in the queue", file: outboundQueueFile, flags: onlyBursts,
		old: "		start = slot.Start\n", new: "if !BUG {\nstart = slot.Start\n}\n",
	},
	{
		name: "overload: a refused request is sent later", file: outboundQueueFile, flags: onlyBursts,
		old: "		return *new(R), err\n", new: "if BUG && time.Since(start) > time.Second {\ngo f(context.WithoutCancel(ctx))\n}\nreturn *new(R), err\n",
	},
	{
		name: "overload: a queue uses half of the pool", file: "runtime/admission/limit.go", flags: onlyBursts,
		old: "		return declared\n", new: "if BUG {\ndeclared /= 2\n}\nreturn declared\n",
	},
	{
		name: "overload: a queue refuses after a timeout", file: admissionQueueFile, flags: onlyBursts,
		old: "untilRefusal > 0", new: "untilRefusal > 0 && !BUG",
	},
	{
		name: "overload: handlers are not paced", file: "runtime/admission/window.go", flags: onlyBursts,
		old: "w.running < int(w.limit)", new: "(BUG || w.running < int(w.limit))",
	},
	{
		name: "overload: a job uses up a retry", file: "blocks/jobs/receive.go", flags: onlyBursts,
		old: "case overload.Overloaded()", new: "case overload.Overloaded() && !BUG",
	},
	{
		name: "overload: a reminder uses up a retry", file: "blocks/actor/host/pace.go", flags: onlyBursts,
		old: "return overload.Excuse(err)", new: "if BUG {\nreturn err\n}\nreturn overload.Excuse(err)",
	},
	{
		name: "overload: a firing with the policy drop is repeated", file: "runtime/schedulerclient/calls.go", flags: []string{"-features=^bursts$", "-histories=120"},
		old: "GetDrop() != nil {", new: "GetDrop() != nil && !BUG {",
	},
	{
		name: "overload: an event becomes a dead letter", file: "blocks/pubsub/delivery/attempt.go", flags: onlyBursts,
		old: "return overload.Excuse(err)", new: "if BUG {\nreturn err\n}\nreturn overload.Excuse(err)",
	},
	{
		name: "overload: a refused save fails an activity", file: "blocks/workflow/activity/pacing.go", flags: onlyBursts,
		old: "excuses.Cover(err)", new: "!BUG && excuses.Cover(err)",
	},
}
