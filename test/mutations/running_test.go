package mutations

const lanesFile = "blocks/workflow/lanes/lanes.go"

// runningBugs are in the queues of maxRunning and of ordering keys.
var runningBugs = []bug{
	{
		name: "a run queue has one slot too many", file: lanesFile,
		old: "q.Running < l.Total", new: "q.Running < l.Total || BUG && q.Running == l.Total",
	},
	{
		name: "a run queue ignores the limit for each key", file: lanesFile,
		old: "lane.Running >= q.PerKey", new: "lane.Running >= q.PerKey && !BUG",
	},
	{
		name: "a run queue admits the newest instance first", file: lanesFile,
		old: "		m = q.get(lane.Members.First).Member\n		q.removeWaiter(lane, lane.Members.First)\n",
		new: "next := lane.Members.First\nif BUG {\nnext = lane.Members.Last\n}\nm = q.get(next).Member\nq.removeWaiter(lane, next)\n",
	},
	{
		name: "the keys of a run queue take no turns", file: lanesFile,
		flags: []string{"-features=^(keys|maxRunning)$", "-faults=^$", "-histories=20"},
		old:   "		q.push(list, name)\n", new: "var others List\nif BUG {\nq.splice(&others, list)\n}\nq.push(list, name)\nq.splice(list, &others)\n",
	},
	{
		name: "a run queue keeps its empty lanes", file: lanesFile,
		old: "if lane.Waiting+lane.Running == 0 {", new: "if !BUG && lane.Waiting+lane.Running == 0 {",
	},
	{
		name: "a run queue takes unread rows as missing", file: "blocks/workflow/lanes/reads.go",
		old: "q.hasAllRows || q.accountsForAll()", new: "BUG || q.hasAllRows || q.accountsForAll()",
	},
	{
		name: "an ended instance stays in its run queue", file: "blocks/workflow/engine/owed.go",
		old: "if c.NewDuty(owed.Slot)", new: "if !BUG && c.NewDuty(owed.Slot)",
	},
	{
		name: "a child waits in the run queue of its parent", file: "blocks/workflow/engine/admit.go",
		old: "if !nested {", new: "if BUG || !nested {",
	},
	{
		name: "continue-as-new leaves its run queue", file: "blocks/workflow/engine/gates.go",
		old: "tx.Past != nil) && d.index.Ended != nil", new: "tx.Past != nil) && (BUG || d.index.Ended != nil)",
	},
	{
		name: "raise-or-start skips the run queue", file: "blocks/workflow/engine/raiseorstart.go",
		old: "in.newTicket(start)", new: "map[bool]record.Ticket{false: in.newTicket(start)}[BUG]",
	},
	{
		name: "a run queue is never reviewed", file: "blocks/workflow/recovery/runqueues.go",
		old: "	if t.kind == reviewQueue {\n", new: "if BUG {\nreturn nil\n}\nif t.kind == reviewQueue {\n",
	},
	{
		name: "a terminated instance frees its slot while its activity runs", file: "blocks/workflow/engine/drain.go", flags: calmQueues,
		old: "if !hasSlot ||", new: "if BUG || !hasSlot ||",
	},
	{
		name: "a review frees the slot of a terminated instance", file: "blocks/workflow/record/ticket.go", flags: calmQueues,
		old: "m.ticket.Awaits != ActivitiesGate", new: "(BUG || m.ticket.Awaits != ActivitiesGate)",
	},
	{
		name: "a rerun skips the run queue", file: "blocks/workflow/engine/rerun.go", flags: calmQueues,
		old: "Ticket: ticket,", new: "Ticket: map[bool]record.Ticket{false: ticket}[BUG],",
	},
}

var calmQueues = []string{"-features=^maxRunning$", "-faults=^$", "-histories=20"}
