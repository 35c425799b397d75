package plan

import (
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// Need says when the workflows of a deployed app must be replayed.
type Need int

const (
	// IfChanged is for an app whose code has been checked so far.
	IfChanged Need = iota
	// Never is for an app that can have no workflows, or that a value leaves out.
	Never
	// Always is for an app that a value had left out, because its code may have changed meanwhile.
	Always
)

// NeedOfCheck decides that for the revision of a plan. The facts must have a Cluster.
func (f Facts) NeedOfCheck(next *Plan, appID string) Need {
	replicas, exists := f.Cluster.Replicas[appID] // as before the rollout, which a rollback follows
	isStopped := exists && replicas == 0
	hadStore := f.Last.HasWorkflows(appID) || f.Cluster.IsUnrecorded
	mayHaveStore := !isStopped && next.Data.HasWorkflows(appID) // a failed revision may have added it
	staysStopped := leavesOut(next.Values, appID) || next.Values.Apps[appID].Migration > 0
	switch {
	case !hadStore && !mayHaveStore:
		return Never
	case isStopped && staysStopped:
		return Never
	case isStopped && leavesOut(f.Cluster.LastValues, appID):
		return Always
	}
	return IfChanged
}

// leavesOut reports whether the user has given one app no replicas, as for one that runs only once on a laptop.
func leavesOut(values projectchart.Values, appID string) bool {
	replicas := values.Apps[appID].Replicas
	return replicas != nil && *replicas == 0 && slices.Contains(values.Overrides, "apps."+appID+".replicas")
}
