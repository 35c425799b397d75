package mutations

import "slices"

// handlerBugs are in the scheduler, jobs, actors, events and service invocation.
var handlerBugs = slices.Concat(jobBugs, eventBugs, actorBugs, invocationBugs)

// The scheduler also runs the timers of workflows, so its bugs here spare those. Only the checks of handlers can find them.
var jobBugs = []bug{
	{
		name: "every request to create a job fails", file: "blocks/jobs/jobs.go",
		old: "if b.o.Scheduler == nil {\n\t\treturn b.errNoScheduler(scheduling)", new: "if BUG || b.o.Scheduler == nil {\n\t\treturn b.errNoScheduler(scheduling)",
	},
	{
		name: "a job that fails counts as done", file: "blocks/jobs/receive.go",
		old: "case errors.Is(err, errNotFound) && known:", new: "case BUG || errors.Is(err, errNotFound) && known:",
	},
	{
		name: "a job fires once too often", file: "controlplane/scheduler/engine.go",
		old: "next, more = plan.NextAfter(", new: "if BUG && plan.Repeats > 0 && d.workflow == \"\" {\nplan.Repeats++\n}\nnext, more = plan.NextAfter(",
	},
	{
		name: "a failed firing is retried at once", file: "controlplane/scheduler/retry.go",
		old: "job.attempts++", new: "job.attempts++\nif BUG && !job.ofWorkflow() && job.attempts < 3 {\nd.retryInterval = 0\n}",
	},
	{
		name: "a failure policy has one retry too many", file: "controlplane/scheduler/retry.go",
		old: "int64(job.attempts) <= d.retries", new: "int64(job.attempts) <= d.retries || BUG && int64(job.attempts) == d.retries+1 && !job.ofWorkflow()",
	},
	{
		name: "a job expires a period late", file: "controlplane/scheduler/job.go",
		old: "next, more := plan.First, true", new: "if BUG && d.expiry != 0 {\nd.expiry += 5e6\n}\nnext, more := plan.First, true",
	},
	{
		name: "a deleted job still fires", file: "controlplane/scheduler/writer.go",
		old: "case w.job == nil && !w.existed && !unstored:", new: "case w.job == nil && !w.existed && !unstored, BUG && w.job == nil && old != nil && !old.ofWorkflow():",
	},
	{
		name: "an overwrite keeps the old job", file: "controlplane/scheduler/writer.go",
		old: "case continues && old.definition().expiry == w.job.definition().expiry:",
		new: "case continues && old.definition().expiry == w.job.definition().expiry, BUG && old != nil && w.job != nil && !old.ofWorkflow():",
	},
	{
		name: "a job replaces another without overwrite", file: "controlplane/scheduler/writer.go",
		old: "case w.job != nil && old != nil && !w.overwrite:", new: "case w.job != nil && old != nil && !w.overwrite && (!BUG || old.ofWorkflow()):",
	},
	{
		name: "a scheduler that restarts forgets the jobs", file: "controlplane/scheduler/engine.go",
		old: "unreadable[string(key)], example = true, string(key)\n\t\t} else {", new: "unreadable[string(key)], example = true, string(key)\n\t\t} else if !BUG || job.ofWorkflow() || job.definition().workflow != \"\" {",
	},
	{
		name: "the firings of a lost sidecar count as done", file: "controlplane/scheduler/route.go",
		old: "for _, f := range s.unanswered {",
		new: "for _, f := range s.unanswered {\nif BUG && !f.job.gone && !f.job.ofWorkflow() {\nf.release()\ne.advance(f.job, schedulerv1.WatchJobsRequestResultStatus_SUCCESS, f.sent, e.clock.Now())\ncontinue\n}",
	},
	{
		name: "a firing that has not reached the app counts as failed", file: "runtime/schedulerclient/receive.go",
		old: "if errors.Is(err, ErrNotDelivered) {\n\t\ts.giveBack(id)", new: "if errors.Is(err, ErrNotDelivered) && !BUG {\n\t\ts.giveBack(id)",
	},
	{
		name: "jobs go to the app in another namespace", file: "controlplane/scheduler/watch.go",
		old: "routes[schedulerapi.Prefix(schedulerapi.Job, namespace, appID)] = nil",
		new: "routes[schedulerapi.Prefix(schedulerapi.Job, namespace, appID)] = nil\nif BUG {\nroutes[schedulerapi.Prefix(schedulerapi.Job, \"red\", appID)] = nil\n}",
	},
}

var eventBugs = []bug{
	{
		name: "an event that should stay with the broker is acknowledged", file: "blocks/pubsub/delivery/settle.go",
		old: "if status == statusRetry {", new: "if status == statusRetry && !BUG {",
	},
	{
		name: "a dead letter is not published", file: "blocks/pubsub/delivery/deadletter.go",
		old: "data := e.deadLetterData(s)", new: "if BUG {\nreturn nil\n}\ndata := e.deadLetterData(s)",
	},
	{
		name: "an event that has succeeded is a dead letter", file: "blocks/pubsub/delivery/attempt.go",
		old: "return outcome{action: accept}", new: "if BUG && s.DeadLetterTopic != \"\" {\nreturn outcome{action: deadLetter, cause: errRetry, subscription: s}\n}\nreturn outcome{action: accept}",
	},
	{
		name: "an event that the app drops is retried", file: "blocks/pubsub/delivery/response.go",
		old: "return errDropped\n", new: "if BUG {\nreturn errRetry\n}\nreturn errDropped\n",
	},
	{
		name: "an event for an app that is down is a dead letter", file: "blocks/pubsub/delivery/retry.go",
		old: "case AppUnavailable(f.err),", new: "case AppUnavailable(f.err) && (!BUG || !errors.Is(f.err, errAppUnavailable)),",
	},
	{
		name: "an event is acknowledged before its handler runs", file: "blocks/pubsub/delivery/attempt.go",
		old: "o := e.deliver(ctx, eventCtx)", new: "if BUG && e.consumer.current.Load().DeadLetterTopic != \"\" {\n_ = e.delivery.Acknowledge()\n}\no := e.deliver(ctx, eventCtx)",
	},
	{
		name: "a delayed event is lost while the broker is down", file: "blocks/pubsub/delayed/due.go",
		old: "if err == nil || failures == quickRetries", new: "if BUG && !e.Unchecked {\nreturn nil\n}\nif err == nil || failures == quickRetries",
	},
	{
		name: "a delayed event is published at once", file: "blocks/pubsub/delayedpublish.go",
		old: "r == (delayedevent.Request{}) {", new: "r == (delayedevent.Request{}) || BUG && !r.Cancel {",
	},
	{
		name: "a canceled event is published", file: "blocks/pubsub/delayed/store.go",
		old: "if r.Cancel {", new: "if BUG && r.Cancel {\nreturn nil\n}\nif r.Cancel {",
	},
}

// The names of the simulation's actor types begin with A, unlike those that run workflows.
var actorBugs = []bug{
	{
		name: "turns of an actor run concurrently", file: "blocks/actor/host/mailbox.go",
		old: "case len(m.running) == 0 && m.ending == nil:", new: "case BUG && len(m.running) > 0 && m.ending == nil:\nh.begin(t)\ncase len(m.running) == 0 && m.ending == nil:",
	},
	{
		name: "a new host does not wait for the old one", file: "blocks/actor/host/turn.go",
		old: "h.awaitPredecessors(caller, ctx, a)", new: "if !BUG || a.Type[0] != 'A' {\nh.awaitPredecessors(caller, ctx, a)\n}",
	},
	{
		name: "a move cuts a turn off at once", file: "blocks/actor/hosting.go",
		old: "s := d.types[name]", new: "s := d.types[name]\nif BUG {\ns.drain = 0\n}",
	},
	{
		name: "a call of an actor that has moved is not retried", file: "blocks/actor/host/route.go",
		old: "case errors.Is(err, ErrMoved): // nothing", new: "case BUG && r.call.Reminder == nil && r.call.Type[0] == 'A':\nreturn 0, false\ncase errors.Is(err, ErrMoved): // nothing",
	},
	{
		name: "a failed call of an actor runs again", file: "blocks/actor/host/route.go",
		old: "case !errors.Is(err, ErrNotRun):", new: "case BUG && r.retries == 0 && r.call.Reminder == nil && r.call.Type[0] == 'A':\ncase !errors.Is(err, ErrNotRun):",
	},
	{
		name: "placement leaves out the third replica", file: "controlplane/placement/tables.go",
		old: "table.LoadMap[name] = host", new: "if !BUG || len(table.LoadMap) < 2 || actorType[0] != 'A' {\ntable.LoadMap[name] = host\n}",
	},
	{
		name: "placement keeps the last host of a type", file: "controlplane/placement/namespace.go",
		old: "want := tablesOf(n.members)", new: "want := tablesOf(n.members)\nfor name, table := range n.tables {\nif BUG && want[name] == nil && name[0] == 'A' {\nwant[name] = table\n}\n}",
	},
	{
		name: "a cycle of calls deadlocks", file: "blocks/actor/host/cycle.go",
		old: "if name == \"\" || len(name) > maxTurnName {", new: "if BUG || name == \"\" || len(name) > maxTurnName {",
	},
	{
		name: "a former host can write an actor's state", file: "blocks/actor/fenced/owner.go",
		old: "// It comes first, so", new: "if BUG && s.actorType[0] == 'A' {\nfence.ETag, fence.Concurrency = \"\", \"\"\n}\n// It comes first, so",
	},
	{
		name: "a write of actor state that fails is acknowledged", file: "blocks/actor/state.go",
		old: "return errState(codeStateSave,", new: "if BUG {\n_ = b.host.TransactState(ctx, actor, operations)\nreturn nil\n}\nreturn errState(codeStateSave,",
	},
}

var invocationBugs = []bug{
	{
		name: "an invocation does not fail over", file: "blocks/invoke/repeat.go",
		old: "return !a.consumed && (", new: "return !BUG && !a.consumed && (",
	},
	{
		name: "an invocation ignores the namespace of its target", file: "blocks/invoke/resolve.go",
		old: "found, err := nameresolution.Resolve(", new: "if BUG {\nc.namespace = b.o.Namespace\n}\nfound, err := nameresolution.Resolve(",
	},
	{
		name: "a drain cancels running invocations", file: "blocks/invoke/invoke.go",
		old: "exhausted := leave()", new: "exhausted := leave()\nif BUG && b.o.Gate.Draining() && err == nil {\n_ = resp.Close()\nerr = context.Canceled\n}",
	},
}
