package mutations

var (
	withEntities      = []string{"-features=^events that start their instance$"}
	withContinueAsNew = []string{"-features=^continue-as-new$"}
)

// deliveryBugs are in the events that start their instance, in the effects of continue-as-new, and in the limits of subscriptions.
var deliveryBugs = []bug{
	{
		name: "an event in the history counts as consumed", file: "blocks/workflow/engine/transaction.go",
		old: "		tx.addLeftovers(d)\n", new: "if !BUG {\ntx.addLeftovers(d)\n}\n",
	},
	{
		name: "a successor erases a failed instance", file: "blocks/workflow/engine/runs.go",
		old: "if d.status() != failed {", new: "if BUG || d.status() != failed {",
	},
	{
		name: "a replay lacks an event that a recorded step has needed", file: "blocks/workflow/raised/receipts.go",
		old: "	if len(queues) == 0 {", new: "if at := slices.IndexFunc(events, IsStarting); BUG && at >= 0 {\nqueues = append(queues, []int{at})\n}\nif len(queues) == 0 {",
	},
	{
		name: "an event that only changes an input counts as unconsumed", file: "history/replay/unconsumed.go",
		old: "if changed == original {", new: "if changed == original || BUG && changed.steps == original.steps {",
	},
	{
		name: "an event that a workflow has ignored is passed on", file: "history/replay/unconsumed.go", flags: withEntities,
		old: "case allNew && recordsWaits:", new: "case allNew && recordsWaits && !BUG:",
	},
	{
		name: "a successor forgets the delivery keys", file: "blocks/workflow/engine/raiseorstart.go",
		old: "	in.data.index.deliveries.carry(start, nil)\n", new: "if !BUG {\nin.data.index.deliveries.carry(start, nil)\n}\n",
	},
	{
		name: "an event that waits during the last turn is dropped", file: "blocks/workflow/engine/transaction.go",
		old: "if raised.MayStart(l.event) {", new: "if raised.MayStart(l.event) && !BUG {",
	},
	{
		name: "an event that is sent before continue-as-new is dropped", file: "blocks/workflow/engine/effects.go", flags: withContinueAsNew,
		old: "return e.sendLastEvent(", new: "if BUG {\nreturn nil\n}\nreturn e.sendLastEvent(",
	},
	{
		name: "a repeated turn sends its event again", file: "blocks/workflow/engine/effects.go", flags: withContinueAsNew,
		old: "addDeliveryKeys(raised, key...)", new: "if !BUG {\naddDeliveryKeys(raised, key...)\n}",
	},
	{
		name: "a repeated turn draws new execution IDs", file: "blocks/workflow/engine/decide.go", flags: withContinueAsNew,
		old: "id := uuid.NewSHA1(", new: "if BUG {\nreturn newExecution(input.id)\n}\nid := uuid.NewSHA1(",
	},
	{
		name: "a repeated turn starts its detached workflow again", file: "blocks/workflow/engine/detached.go", flags: withContinueAsNew,
		old: "start := startEvent(", new: "if BUG {\nexecutionID = uuid.NewString()\n}\nstart := startEvent(",
	},
	{
		name: "each replica has its own limit of a subscription", file: "blocks/pubsub/delivery/limits.go",
		old: "Size: most, Shared: !s.Broadcast", new: "Size: most, Shared: !s.Broadcast && !BUG",
	},
	{
		name: "an attempt does not count for the rate of its subscription", file: "blocks/pubsub/delivery/limits.go",
		old: "	refund, err = e.permits.", new: "if BUG {\nreturn func() {}, nil\n}\nrefund, err = e.permits.",
	},
	{
		name: "the events of one target take all slots", file: "blocks/pubsub/delivery/targetqueue.go",
		old: "if r == nil || r.ID == nil {", new: "if BUG || r == nil || r.ID == nil {",
	},
	{
		name: "an attempt that reaches nobody uses up the rate", file: "controlplane/scheduler/refund.go",
		old: "e.permits.Refund(key,", new: "if BUG {\nreturn\n}\ne.permits.Refund(key,",
	},
	{
		name: "an event keeps the permit of its subscription", file: "blocks/pubsub/delivery/limits.go",
		old: "	e.permits.Release()\n", new: "if !BUG {\ne.permits.Release()\n}\n",
	},
}
