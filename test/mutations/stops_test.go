package mutations

// stopBugs are in what keeps a graceful stop from repeating activities.
var stopBugs = []bug{
	{
		name: "a stop does not wait for the results of activities", file: "blocks/workflow/stop.go",
		old: "for remains() && ", new: "for !BUG && remains() && ",
		flags: []string{"-faults=stopped gracefully"},
	},
}
