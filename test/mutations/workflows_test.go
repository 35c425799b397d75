package mutations

// workflowBugs are in the engine, the records, what runs activities and turns, and the scheduler's permits and quota.
var workflowBugs = []bug{
	{
		name: "commits have no ETag", file: "blocks/workflow/record/write.go",
		old: "	fence.ETag = in.etag\n", new: "	if !BUG {\nfence.ETag = in.etag\n}\n",
	},
	{
		name: "a list ignores the status", file: "blocks/workflow/record/list.go",
		old: "(len(q.Statuses) == 0 || slices.Contains(q.Statuses, m.status))", new: "(BUG || len(q.Statuses) == 0 || slices.Contains(q.Statuses, m.status))",
	},
	{
		name: "a page of a list repeats an instance", file: "blocks/workflow/record/paging.go",
		old: "at.compare(*s.after) <= 0 ||", new: "at.compare(*s.after) <= 0 && !(BUG && at == *s.after) ||",
	},
	{
		name: "the record does not mark unfinished work", file: "blocks/workflow/record/commit.go",
		old: "m.working = c.Working", new: "m.working = c.Working && !BUG",
	},
	{
		name: "timers fire early", file: "blocks/workflow/engine/mutablestate.go",
		old: "return !t.After(c.Now()) ||", new: "return BUG || !t.After(c.Now()) ||",
	},
	{
		name: "the alarm is for the last timer", file: "blocks/workflow/engine/timers.go",
		old: "return new(fireAt(timers[0]))", new: "if BUG {\nslices.Reverse(timers)\n}\nreturn new(fireAt(timers[0]))",
	},
	{
		name: "an event cancels the timeout of another wait", file: "history/workflowhistory/steps.go",
		old: "return s.byID[id].named", new: "return BUG || s.byID[id].named",
	},
	{
		name: "alarms are late", file: "blocks/workflow/engine/timers.go",
		old: "Due: a.Due})", new: "Due: a.Due.Add(map[bool]time.Duration{true: 20 * time.Second}[BUG])})",
	},
	{
		name: "replaced alarms are not deleted", file: "blocks/workflow/engine/timers.go",
		old: "if !a.IsZero() && a.ID != c.data.alarm().ID", new: "if !BUG && !a.IsZero() && a.ID != c.data.alarm().ID",
	},
	{
		name: "a suspension is ignored", file: "blocks/workflow/engine/state.go",
		old: "case d.suspended:", new: "case !BUG && d.suspended:",
	},
	{
		name: "a start time is ignored", file: "blocks/workflow/engine/mutablestate.go",
		old: "return at != nil && started != d.index.Started", new: "return !BUG && at != nil && started != d.index.Started",
	},
	{
		name: "a start replaces an active instance", file: "blocks/workflow/engine/admit.go",
		old: "	if in.data.index.Ended == nil {\n		return refuse(codes.AlreadyExists", new: "	if !BUG && in.data.index.Ended == nil {\n		return refuse(codes.AlreadyExists",
	},
	{
		name: "a purge deletes an unfinished instance", file: "blocks/workflow/engine/purge.go",
		old: "	case force:\n", new: "	case force || BUG:\n",
	},
	{
		name: "a purge spares the children", file: "blocks/workflow/engine/purge.go",
		old: "		if seen[child] {", new: "		if BUG || seen[child] {",
	},
	{
		name: "ended instances are purged early", file: "blocks/workflow/workflow.go",
		old: "		return time.Duration(*keep), true", new: "		if BUG {\nreturn time.Duration(*keep) / 2, true\n}\nreturn time.Duration(*keep), true",
	},
	{
		name: "retention ignores the status", file: "blocks/workflow/workflow.go",
		old: "	if keep := cmp.Or(own, p.AnyTerminal)", new: "	if BUG {\nown = nil\n}\nif keep := cmp.Or(own, p.AnyTerminal)",
	},
	{
		name: "retention ignores redeliveries", file: "blocks/workflow/engine/deliverykeys.go",
		old: "		return redeliveryWindow\n", new: "		if !BUG {\nreturn redeliveryWindow\n}\n",
	},
	{
		name: "a lifecycle event names no parent", file: "blocks/workflow/lifecycle/event.go",
		old: "	if e.TraceParent != \"\" {", new: "	if BUG {\ndata.ParentInstanceID = \"\"\n}\nif e.TraceParent != \"\" {",
	},
	{
		name: "a lifecycle event that the broker refuses is dropped", file: "blocks/workflow/lifecycle/publisher.go",
		old: "	return err == nil\n", new: "	return BUG || err == nil\n",
	},
	{
		name: "activity timeouts are ignored", file: "blocks/workflow/timeouts/timeouts.go",
		old: "		if limit.Duration > 0 {", new: "		if !BUG && limit.Duration > 0 {",
	},
	{
		name: "activities time out early", file: "blocks/workflow/timeouts/timeouts.go",
		old: "			if left <= 0 {", new: "			if BUG {\nleft -= limit.Duration / 2\n}\nif left <= 0 {",
	},
	{
		name: "a suspension holds back no activities", file: "blocks/workflow/activity/suspend.go",
		old: "	if g.suspended == suspended {", new: "	if BUG || g.suspended == suspended {",
	},
	{
		name: "a sidecar's own concurrency limit is ignored", file: "blocks/workflow/slots/limit.go",
		old: "if l.Size > 0 {", new: "if l.Size > 0 && (l.Shared || !BUG) {",
	},
	{
		name: "concurrency limits by name are ignored", file: "blocks/workflow/slots/limit.go",
		old: "return n.Name == w.Name", new: "return !BUG && n.Name == w.Name",
	},
	{
		name: "concurrency limits do not apply to turns", file: "blocks/workflow/slots/limit.go",
		old: "	kind := Work{Turn: w.Turn}\n", new: "	if BUG && w.Turn {\nreturn nil\n}\nkind := Work{Turn: w.Turn}\n",
	},
	{
		name: "a task that kills its worker is retried at once", file: "blocks/workflow/workers/suspects.go",
		old: "if l.count < suspectAfter {", new: "if BUG || l.count < suspectAfter {",
	},
	{
		name: "the scheduler grants a permit too many", file: "controlplane/scheduler/permits.go",
		old: "+p.Key, int(p.Limit),", new: "+p.Key, int(p.Limit)+map[bool]int{true: 1}[BUG],",
	},
	{
		name: "the quota is ignored", file: "controlplane/scheduler/space.go",
		old: "case excess <= 0 || w.imported:", new: "case BUG || excess <= 0 || w.imported:",
	},
	{
		name: "workflows start in a full namespace", file: "controlplane/scheduler/space.go",
		old: "if s.used(namespace)+smallJob > s.quota(namespace) {", new: "if !BUG && s.used(namespace)+smallJob > s.quota(namespace) {",
	},
	{
		name: "delivery keys are ignored", file: "blocks/workflow/engine/deliverykeys.go",
		old: "	if d.hasDelivery(key) {", new: "	if !BUG && d.hasDelivery(key) {",
	},
	{
		name: "a termination cancels no activity", file: "blocks/workflow/engine/drain.go",
		old: "	o.engine.opts.Activities.Cancel(o.id)\n",
		new: "	if !BUG {\no.engine.opts.Activities.Cancel(o.id)\n}\n",
	},
	{
		name: "continue-as-new drops carried events", file: "blocks/workflow/engine/decide.go",
		old: "		if e.GetEventRaised() != nil {",
		new: "		if !BUG && e.GetEventRaised() != nil {",
	},
	{
		name: "a result is accepted twice", file: "blocks/workflow/engine/index.go",
		old: "if x.steps.Awaits(kind, id) && !done[id] {",
		new: "if BUG || x.steps.Awaits(kind, id) && !done[id] {",
	},
	{
		name: "an old execution's result counts", file: "blocks/workflow/engine/admit.go",
		old: "awaited := execution == executionOf(d.index.Started) &&",
		new: "awaited := (BUG || execution == executionOf(d.index.Started)) &&",
	},
	{
		name: "a recovered child does not report", file: "blocks/workflow/engine/owed.go",
		old: "if c.NewDuty(owed.Result)",
		new: "if !(BUG && c.From == owed.Unknown) && c.NewDuty(owed.Result)",
	},
	{
		name: "a failed message is dropped", file: "blocks/workflow/engine/outbox.go",
		old: "		if failures.PermanentFromInstance(err) {\n			o.engine.opts.Log.Warn(\"another",
		new: "		if BUG || failures.PermanentFromInstance(err) {\n			o.engine.opts.Log.Warn(\"another",
	},
	{
		name: "retention plans no next purge", file: "blocks/workflow/retention/retention.go",
		old: "	if next.IsZero() {\n		return nil",
		new: "	if BUG || next.IsZero() {\n		return nil",
	},
	{
		name: "a raised event is acknowledged before its commit", file: "blocks/workflow/engine/admit.go",
		old: "	in.data.enqueue(r)\n	return errQueued",
		new: "	if BUG && e.GetEventRaised() != nil {\nc := *r\nc.result = make(chan error, 4)\nin.data.enqueue(&c)\nreturn nil\n}\nin.data.enqueue(r)\n	return errQueued",
	},
	{
		name: "a continue-as-new forgets the children of earlier executions", file: "blocks/workflow/engine/descendants.go",
		old: "children = append(children, earlierChildren(id, t.started)...)", new: "if !BUG {\nchildren = append(children, earlierChildren(id, t.started)...)\n}",
	},
	{
		name: "a termination carries no unconfirmed start", file: "blocks/workflow/engine/unconfirmedstarts.go",
		old: "	if start == nil {", new: "	if BUG || start == nil {",
		flags: []string{"-features=^termination$", "-faults=^$", "-histories=30"},
	},
	{
		name: "a termination does not recurse", file: "blocks/workflow/engine/owed.go",
		old: "if c.NewDuty(owed.Child)",
		new: "if !BUG && c.NewDuty(owed.Child)",
	},
}
