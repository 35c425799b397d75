package appstate

import (
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// Summary describes an export. Its JSON is a part of the file's format, and a contract with scripts.
type Summary struct {
	AppID     string         `json:"appId"`
	Namespace string         `json:"namespace"`
	Exported  time.Time      `json:"exported"`
	Stores    []StoreSummary `json:"stores"`
	// Scheduler is nil if the entries of the scheduler are left out.
	Scheduler *EntryCounts `json:"scheduler,omitempty"`
	// Origin identifies the data of the exported scheduler. It is zero in a Result.
	Origin stateapi.Origin `json:"schedulerOrigin,omitzero"`
	// SchedulerID changes when the scheduler's data is created anew or restored. It is empty in a Result.
	SchedulerID string `json:"schedulerId,omitempty"`
	// Live is true if the rows of each store are from a snapshot.
	Live bool `json:"live,omitempty"`
	// Torn is true if the app may have written while the rows were read.
	Torn bool `json:"possiblyTorn,omitempty"`
	// Warnings say what the export has left out, and what an import may refuse.
	Warnings []string `json:"warnings,omitempty"`
}

// warn repeats the export's warnings, because whoever restores a backup has not seen them.
func (s Summary) warn(warn func(format string, args ...any)) {
	if s.Torn {
		warn("The export was made with --force, and may be torn: if the app was running, the file can have a part of a transaction or a workflow")
	}
	for _, text := range s.Warnings {
		warn("The export has warned: %s", text)
	}
}

// StoreSummary describes the rows of one store.
type StoreSummary struct {
	Name string `json:"name"`
	Type string `json:"type"`
	// TableID identifies the exported table. It is empty if the export could not give it one, and in a Result.
	TableID string `json:"tableId,omitempty"`
	// Actors is true for the store that keeps actors and workflows.
	Actors bool `json:"actorStateStore"`
	Values int  `json:"values"`
	// ActorRows includes the rows of workflows.
	ActorRows int `json:"actorRows"`
	Workflows int `json:"workflows"`
}

func (s StoreSummary) rows() int { return s.Values + s.ActorRows }

// Rows returns the number of rows in all stores.
func (s Summary) Rows() int {
	rows := 0
	for _, store := range s.Stores {
		rows += store.rows()
	}
	return rows
}

// EntryCounts counts the entries of an app in the scheduler.
type EntryCounts struct {
	Jobs          int `json:"jobs"`
	Reminders     int `json:"reminders"`
	DelayedEvents int `json:"delayedEvents"`
	// Timers counts the reminders of workflows, which includes those for recovery and retention.
	Timers int `json:"timers"`
}

func (c *EntryCounts) add(e *stateapi.Entry) {
	switch actorType := e.Key.ActorType; {
	case actorType == "":
		c.Jobs++
	case reservedactor.IsKind(actorType, reservedactor.Delayed):
		c.DelayedEvents++
	case reservedactor.Is(actorType):
		c.Timers++
	default:
		c.Reminders++
	}
}

func (c *EntryCounts) total() int { return c.Jobs + c.Reminders + c.DelayedEvents + c.Timers }

// Result describes an import that has succeeded. Its Summary has the names and types of the target. The counts add up
// rows and entries. The JSON is a contract with scripts.
type Result struct {
	Summary
	// Imported counts what was written, and Overwritten the part of it that replaced other content.
	Imported    int `json:"imported"`
	Overwritten int `json:"overwritten"`
	// Existing counts what the target had already, and Expired the rows that have expired since the export.
	Existing int `json:"existing"`
	Expired  int `json:"expired"`
	// Reformatted counts the JSON values that the target stores with other spacing, escapes or order of fields.
	Reformatted int `json:"reformatted"`
	// Deleted and Kept count what only the target had. Unlisted names the stores in which that was not looked for.
	Deleted  int      `json:"deleted"`
	Kept     int      `json:"kept"`
	Unlisted []string `json:"unlisted,omitempty"`
	// Skipped counts what was left out, and SkippedKeys has the keys of these values, and TYPE||ID for these actors.
	Skipped     int      `json:"skipped"`
	SkippedKeys []string `json:"skippedKeys,omitempty"`
	// Signed counts the workflows whose unsigned histories the import has signed.
	Signed int `json:"signed,omitempty"`
	// OtherScheduler is true if the actor store, or else the export, remembers another scheduler than the import's.
	OtherScheduler bool `json:"otherScheduler,omitempty"`
	// DryRun is true if the counts only say what an import would do.
	DryRun bool `json:"dryRun,omitempty"`
}
