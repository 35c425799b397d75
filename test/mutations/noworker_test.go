package mutations

// noWorkerBugs are in what happens to requests while an app has no worker.
var noWorkerBugs = []bug{
	{
		name: "without a worker, instances have no owner", file: "blocks/workflow/temporaryhost.go",
		old: "b.temporaryHost.active.Store(active)", new: "b.temporaryHost.active.Store(!BUG && active)",
	},
	{
		name: "without a worker, a start waits for its first turn", file: "blocks/workflow/engine/wait.go",
		old: "return !in.state().runnable()", new: "return !BUG && !in.state().runnable()",
	},
	{
		name: "without a worker, an instance is forgotten", file: "blocks/workflow/engine/eviction.go",
		old: "case state == stateUnattended:", new: "case !BUG && state == stateUnattended:",
	},
}
