package slots

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// maxNamed limits the kinds of holders that a description names.
const maxNamed = 3

// Task is a turn or an activity that holds a slot, or waits for one. A reservation has no Instance.
type Task struct {
	Work
	// AppID is the instance's app, unless that is the reporting sidecar's.
	AppID    string `json:"appID,omitempty"`
	Instance string `json:"instance,omitempty"`
	TaskID   int32  `json:"taskID,omitempty"`
	// Since is when it began to run or to wait.
	Since time.Time `json:"since"`
}

// Group stands for the tasks with the same Work and Limit. Its Task is the oldest that is no reservation.
type Group struct {
	Task
	// Limit is the one that the tasks wait for. It is zero for tasks that run, and for those in an owner's queue unless
	// their key is at a limit.
	Limit Limit `json:"limit,omitzero"`
	// Count does not include reservations. Last is the Since of the newest task.
	Count int       `json:"count"`
	Last  time.Time `json:"last"`
}

// GroupOf returns a group with one task.
func GroupOf(t Task, waitsFor Limit) Group {
	g := Group{Task: t, Limit: waitsFor, Last: t.Since}
	if t.Instance != "" {
		g.Count = 1
	}
	return g
}

// Add merges a group into a list.
func Add(all []Group, g Group) []Group {
	i := slices.IndexFunc(all, func(other Group) bool { return other.Work == g.Work && other.Limit == g.Limit })
	if i < 0 {
		return append(all, g)
	}
	merged := &all[i]
	if merged.Count == 0 || g.Count > 0 && g.Since.Before(merged.Since) {
		merged.Task = g.Task
	}
	merged.Count += g.Count
	if g.Last.After(merged.Last) {
		merged.Last = g.Last
	}
	return all
}

// Report is what one sidecar knows of its slots. Sidecars exchange it as JSON. Its size depends on the number of names,
// and not on the length of the queues.
type Report struct {
	// Running also has the tasks that wait inside a worker.
	Running []Group `json:"running,omitempty"`
	Waiting []Group `json:"waiting,omitempty"`
	// Tasks are one instance's tasks that wait for this sidecar's slots, and Queued those that wait here for any replica's.
	Tasks  []Group `json:"tasks,omitempty"`
	Queued []Group `json:"queued,omitempty"`
	// Shared has the limits of activities that apply to all replicas together.
	Shared []Limit `json:"shared,omitempty"`
}

// Redact prepares a report for another app. It removes the instances, and the names of the work that the app may not call.
func (r *Report) Redact(mayCall func(activity string) bool) {
	for _, groups := range [][]Group{r.Running, r.Waiting} {
		for i := range groups {
			g := &groups[i]
			g.AppID, g.Instance = "", ""
			if g.Turn || !mayCall(g.Name) {
				g.Name = ""
			}
		}
	}
	// The limit of such a name would name it.
	r.Waiting = slices.DeleteFunc(r.Waiting, func(g Group) bool { return g.Name == "" })
	r.Shared = slices.DeleteFunc(r.Shared, func(l Limit) bool { return l.Name != "" && !mayCall(l.Name) })
}

// Cause is why some work waits.
type Cause struct {
	// Limit is zero if no replica has named one.
	Limit Limit
	// Holders have its slots, the oldest first.
	Holders []Group
}

// AnyReplica is the replica of work that waits in its owner's queue.
const AnyReplica = -1

// CauseOf finds the limit for which a group waits, in the reports of an app's replicas. replica is the index of the one at
// which it waits. Work keeps the slot of one limit while it waits for the next, so a limit that running tasks fill is the
// better explanation.
func CauseOf(waiter Group, reports []Report, replica int) (best Cause) {
	if waiter.Limit.PerKey { // the reports have no keys
		return Cause{Limit: waiter.Limit}
	}
	bestRank := 0
	for i, r := range reports {
		for _, g := range r.Waiting {
			atOtherReplica := replica != AnyReplica && i != replica
			if atOtherReplica || !g.Limit.covers(waiter.Work) || g.Limit.InWorker != waiter.Limit.InWorker {
				continue
			}
			c, rank := Cause{g.Limit, holders(g.Limit, reports, replica)}, 0
			if c.full() {
				rank += 3
			}
			if g.Limit.Period > 0 {
				rank += 2
			}
			if g.Limit == waiter.Limit {
				rank++
			}
			if g.Work == waiter.Work {
				rank++
			}
			if rank > bestRank {
				best, bestRank = c, rank
			}
		}
	}
	return best
}

func holders(l Limit, reports []Report, replica int) (all []Group) {
	for i, r := range reports {
		for _, g := range r.Running {
			inScope := l.Shared || replica == AnyReplica || i == replica
			if inScope && l.Period == 0 && l.covers(g.Work) && g.Limit != l {
				g.Limit = Limit{}
				all = Add(all, g)
			}
		}
	}
	slices.SortFunc(all, func(a, b Group) int { return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Name, b.Name)) })
	return all
}

// full reports whether the holders account for all slots of a known limit.
func (c Cause) full() bool { return c.Limit.Size > 0 && count(c.Holders) >= c.Limit.Size }

func count(groups []Group) (tasks int) {
	for _, g := range groups {
		tasks += g.Count
	}
	return tasks
}

// String continues "waits for".
func (c Cause) String() string {
	if c.Limit.Size == 0 {
		return "a free slot of a concurrency limit"
	}
	if c.Limit.Period > 0 {
		return "its turn under " + c.Limit.String()
	}
	var names []string
	for _, g := range c.Holders[:min(len(c.Holders), maxNamed)] {
		names = append(names, g.describe())
	}
	if more := len(c.Holders) - maxNamed; more > 0 {
		names = append(names, fmt.Sprintf("and tasks with %d other names", more))
	}
	if len(names) == 0 {
		return "a slot of " + c.Limit.String()
	}
	return "a slot of " + c.Limit.String() + ", held by " + strings.Join(names, ", ")
}

// Remedy says how to get a slot sooner.
func (c Cause) Remedy() string {
	if c.Limit.Size == 0 {
		return "it starts when a replica has a free slot"
	}
	return c.Limit.Remedy()
}

func (g Group) describe() string {
	what := fmt.Sprintf("the %s %.100s", g.Kind(), g.Name)
	if g.Name == "" {
		what = "another " + g.Kind()
	}
	oldest := "since " + g.Since.UTC().Format(time.RFC3339)
	if g.AppID != "" {
		oldest = "of the app " + g.AppID + " " + oldest
	}
	if g.Instance != "" {
		oldest = fmt.Sprintf("in the instance %.100s %s", g.Instance, oldest)
	}
	if g.Count > 1 {
		return fmt.Sprintf("%s (%d tasks, the oldest %s)", what, g.Count, oldest)
	}
	return what + " (" + oldest + ")"
}

// Wait is a task that waits for a slot, with the reason.
type Wait struct {
	Task
	Cause Cause
}

// TurnWaits begins the sentence with which a sidecar names the limit of a turn, but not its holders.
const TurnWaits = "a turn waits for a slot of "
