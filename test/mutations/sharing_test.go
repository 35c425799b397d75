package mutations

// sharingBugs are in the turns of keys, the rates and the limits for each key.
var sharingBugs = []bug{
	{
		name: "keys take no turns", file: "blocks/workflow/activity/lanes.go",
		old: "	q.ring.MoveToBack(first)\n", new: "	if !BUG {\nq.ring.MoveToBack(first)\n}\n",
	},
	{
		name: "a key at its rate never wakes", file: "blocks/workflow/activity/lanes.go",
		old: "	l.refusal.timer.Reset(wait)\n", new: "	if !BUG {\nl.refusal.timer.Reset(wait)\n}\n",
	},
	{
		name: "an activity without a reservation ignores its key", file: "blocks/workflow/activity/slots.go",
		old: "if entry.hasKey && !entry.keyAdmitted {", new: "if !BUG && entry.hasKey && !entry.keyAdmitted {",
	},
	{
		name: "queued activities outlive a failure", file: "blocks/workflow/activity/ended.go",
		old: "if mayEnd && e.Includes(", new: "if !BUG && mayEnd && e.Includes(",
	},
	{
		name: "a completion drops queued activities", file: "blocks/workflow/activity/ended.go",
		old: "return s.end.Failed || isSurplus", new: "return BUG || s.end.Failed || isSurplus",
	},
	{
		name: "a busy replica holds the shared permits", file: "blocks/workflow/workers/admission.go",
		old: "		if err == nil {\n			return append(first",
		new: "		if BUG && err != nil {\nsecond, err = p.take(ctx, it, other)\n}\nif err == nil {\n			return append(first",
	},
	{
		name: "a raised limit does not reach waiting work", file: "blocks/workflow/workers/limits.go",
		old: "	}\n	p.restartWaits()\n", new: "	}\nif !BUG {\np.restartWaits()\n}\n",
	},
	{
		name: "the scheduler counts no starts", file: "controlplane/scheduler/permits.go",
		old: "		e.permits.Keep(key, min(p.Lasts, maxStartTime))\n", new: "		if !BUG {\ne.permits.Keep(key, min(p.Lasts, maxStartTime))\n}\n",
	},
}
