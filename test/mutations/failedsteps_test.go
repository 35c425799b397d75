package mutations

var withFailedSteps = []string{"-features=^failed steps$", "-faults=^$", "-histories=10"}

// failedStepBugs are in activityRetries, onFailure and the retry of a stalled or failed instance.
var failedStepBugs = []bug{
	{
		name: "a failed step has no alarm for its next attempt", file: "blocks/workflow/owed/alarm.go", flags: withFailedSteps,
		old: "endsPause = !due.IsZero()", new: "endsPause = !BUG && !due.IsZero()",
	},
	{
		name: "a failed step gets one attempt too many", file: "blocks/workflow/engine/attempts.go", flags: withFailedSteps,
		old: "next := current.Next(failed)", new: "next := current.Next(failed); if BUG { next.Exempt = max(next.Exempt, 1) }",
	},
	{
		name: "a failed step keeps its failure after a retry", file: "blocks/workflow/retry/retry.go", flags: withFailedSteps,
		old: "p.History, p.Inbox = t.without(removed)", new: "p.History, p.Inbox = t.without(removed); if BUG { p.Inbox = t.Inbox }",
	},
	{
		name: "a retried parent does not continue its child", file: "blocks/workflow/engine/transaction.go", flags: withFailedSteps,
		old: "Reopens: reopens", new: "Reopens: !BUG && reopens",
	},
	{
		name: "a retry starts an activity that it should hold", file: "blocks/workflow/retry/holdcases.go", flags: withFailedSteps,
		old: "return q.c.isActivity() && q.c.Name() == q.p.start", new: "return BUG || q.c.isActivity() && q.c.Name() == q.p.start",
	},
	{
		name: "a held activity never starts", file: "blocks/workflow/engine/turn.go", flags: withFailedSteps,
		old: "t.awaited = awaited", new: "if !BUG { t.awaited = awaited }",
	},
	{
		name: "a held activity starts with another for which the code waits", file: "blocks/workflow/retry/holds.go", flags: withFailedSteps,
		old: "waits, err = p.waitsFor(group...)", new: "waits, err = p.waitsFor(group...); if BUG { waits, err = p.waitsFor(held...) }",
	},
	{
		name: "a held activity is sent like an open one", file: "blocks/workflow/owed/steps.go", flags: withFailedSteps,
		old: "r.Attempts[id].Paused()", new: "r.Attempts[id].Paused() && !(BUG && r.Attempts[id].Held())",
	},
	{
		name: "a retry removes the result of a completed step", file: "blocks/workflow/retry/timeline.go", flags: withFailedSteps,
		old: "if e.GetExecutionCompleted() == nil {", new: "if e.GetExecutionCompleted() == nil && (!BUG || e.GetTaskCompleted().GetTaskScheduledId() != 1) {",
	},
}
