package mutations

// rerunBugs are in the rerun from a failure.
var rerunBugs = []bug{
	{
		name: "a rerun forgets the results after the failure", file: "blocks/workflow/retry/rerunfailure.go",
		old: "succeeds := isResult &&", new: "succeeds := !BUG && isResult &&", flags: []string{"-features=^reruns from", "-faults=^$", "-histories=10"},
	},
	{
		name: "a rerun keeps the failure", file: "blocks/workflow/retry/rerunfailure.go",
		old: "	plan := Plan{History", new: "if BUG {\ncut = len(f.History) - 1\nfor f.History[cut].GetWorkflowStarted() == nil {\ncut--\n}\n}\nplan := Plan{History", flags: []string{"-features=^reruns from", "-faults=^$", "-histories=10"},
	},
	{
		name: "a rerun sends the steps whose results it has copied", file: "blocks/workflow/owed/steps.go",
		old: "arrived[id] = true", new: "arrived[id] = !BUG", flags: []string{"-features=^reruns from", "-faults=^$", "-histories=10"},
	},
}
