package mutations

const recovery = "blocks/workflow/recovery/"

// recoveryBugs are in what makes workflows go on after a fault.
var recoveryBugs = []bug{
	{
		name: "no recovery reminder is created", file: recovery + "protect.go",
		old: "	if hasOwn || !c.o.Records.Indexed() {\n", new: "	if BUG {\nreturn \"never\", nil\n}\nif hasOwn || !c.o.Records.Indexed() {\n",
	},
	{
		name: "an instance stays protected", file: recovery + "guard.go",
		old: "ok = ok && g.ctx.Err() == nil", new: "ok = !BUG && ok && g.ctx.Err() == nil",
	},
	{
		name: "a scan skips unfinished work", file: recovery + "scan.go",
		old: "return wanted(id) && !c.Protects(id)", new: "return !BUG && wanted(id) && !c.Protects(id)",
	},
	{
		name: "a scan ignores lost reminders", file: recovery + "scan.go",
		old: "	if exists || err != nil {", new: "	if BUG || exists || err != nil {",
	},
	{
		name: "a takeover sends nothing", file: "blocks/workflow/engine/reconcile.go",
		old: "	in.turns.allowStallRetry()\n	held := in.resendWanted()\n", new: "in.turns.allowStallRetry()\nheld := change{}.sent\nif !BUG {\nheld = in.resendWanted()\n}\n",
	},
	{
		name: "an unconfirmed write sends nothing", file: "blocks/workflow/engine/load.go",
		old: "if changed && d.working() {", new: "if !BUG && changed && d.working() {",
	},
	{
		name: "lifecycle events fill the quota", file: "controlplane/scheduler/server.go",
		old: "optional: schedulerapi.Optional(req)", new: "optional: !BUG && schedulerapi.Optional(req)",
	},
}
