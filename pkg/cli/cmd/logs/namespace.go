package logs

import (
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/cli/machine/join"
	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/cli/machine/project"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// namespaceOfApp returns the namespace whose logs of one app are meant on this machine. Outside a project, an app that
// does not run in the usual namespace is shown from its last run, because logs are often read after a crash.
func (opts *logsOptions) namespaceOfApp(l layout.Layout) string {
	id := opts.logs.AppID
	if opts.namespaceIsTyped {
		return opts.namespace
	}
	if joined, _ := instances.Find(join.Layout(l).Instances(), id); len(joined) > 0 { // It has a cluster's namespace.
		return ""
	}
	active, _ := project.ActiveApps(l) // The logs can be read without the registry.
	runsThere := slices.ContainsFunc(active, func(a project.App) bool { return a.ID == id && a.Namespace == opts.namespace })
	if opts.isExclusive || runsThere {
		return opts.namespace
	}
	return logs.LastProject(l, id)
}

// namespaceOfFile is namespaceOfApp for a run file. projectDir is "" unless the file is isolated.
func (opts *logsOptions) namespaceOfFile(projectDir string) string {
	switch {
	case opts.namespaceIsTyped:
		return opts.namespace
	case projectDir == "":
		return ""
	}
	return project.NamespaceOf(projectDir)
}
