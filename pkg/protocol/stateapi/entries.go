package stateapi

import (
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// This file is the protocol in which "dapr state export" and "import" move an app's rows, and its entries in
// the scheduler, through a transfer sidecar.

// ModeFlag is the flag of daprd, without its dashes, that makes a transfer sidecar. The flag needs DAPR_API_TOKEN. It has
// no environment variable, because an older daprd would ignore that and run the app's work.
const ModeFlag = "state-transfer"

// A transfer sidecar ends by itself when it gets no request for AlivePath.
const (
	// AliveEvery is how often the CLI sends that request.
	AliveEvery = 5 * time.Second
	// AliveTimeout is how long the sidecar waits for the next one, and FirstAliveTimeout for the first.
	AliveTimeout      = time.Minute
	FirstAliveTimeout = 5 * time.Minute
)

// ModeBodyLimit replaces --max-body-size in a transfer sidecar, in bytes, unless that is larger.
const ModeBodyLimit = 256 << 20

// Only a transfer sidecar has these routes. All take POST, and their bodies are JSON.
const (
	// AlivePath has no bodies.
	AlivePath = "/v1.0-alpha1/transfer/alive"
	// ReadEntriesPath takes an EntriesQuery, and responds with an EntriesPage.
	ReadEntriesPath = "/v1.0-alpha1/transfer/entries/read"
	// CompareEntriesPath takes an EntriesBatch, and responds with an EntriesResult. It stores no entry, and fails if the
	// target could not hold one of them. So it serves both before and after an import.
	CompareEntriesPath = "/v1.0-alpha1/transfer/entries/compare"
	// WriteEntriesPath is like CompareEntriesPath, but stores the missing entries. It can be repeated.
	WriteEntriesPath = "/v1.0-alpha1/transfer/entries/write"
	// BeginImportPath has no bodies. It marks the actor store, if the app has one, so that a sidecar which opens the
	// store runs no actors, workflows or jobs. It can be repeated.
	BeginImportPath = "/v1.0-alpha1/transfer/import/begin"
	// FinishImportPath takes the export's Origin, for an actor store that remembers none. It binds the app's reminders
	// to that store, lets the app recover its workflows, and removes the mark. It can be repeated.
	FinishImportPath = "/v1.0-alpha1/transfer/import/finish"
	// ImportStatusPath takes no body, and responds with an ImportStatus.
	ImportStatusPath = "/v1.0-alpha1/transfer/import/status"
)

// An ImportStatus describes the last import into the actor store.
type ImportStatus struct {
	// Finished is zero if no import has finished, or if another one has begun since.
	Finished time.Time `json:"finished,omitzero"`
}

// An Entry is a job, a reminder or a delayed event with its progress. It names no namespace, app or store: Key.Namespace
// and Key.AppID are empty, and a reserved actor type is dapr.internal.KIND.
type Entry = schedulerapi.Record

// DescribeEntry names the entry with a key in a message.
func DescribeEntry(key schedulerapi.Key) string {
	switch key.ActorType {
	case "":
		return fmt.Sprintf("job %.200q", key.Name)
	case reservedactor.Prefix + reservedactor.Delayed:
		return fmt.Sprintf("delayed event %.200q to %.200q", key.Name, key.ActorID)
	}
	return fmt.Sprintf("reminder %.200q of %.400q", key.Name, key.ActorType+"/"+key.ActorID)
}

// An EntriesBatch has at most MaxEntries entries. It ends with the entry that takes its JSON over MaxEntriesSize bytes.
const (
	MaxEntries     = schedulerapi.MaxPageJobs
	MaxEntriesSize = schedulerapi.MaxPageSize
)

// An EntriesQuery asks for one page of the app's entries.
type EntriesQuery struct {
	// After is Next of the previous page.
	After string `json:"after,omitempty"`
	// Export requests EntriesPage.SchedulerID.
	Export bool `json:"export,omitempty"`
}

// An EntriesPage is a part of the app's entries. It may be empty although more follow.
type EntriesPage struct {
	Entries []Entry `json:"entries"`
	// Warnings tell the user what is left out, and why. Several pages can have the same one.
	Warnings []string `json:"warnings,omitempty"`
	// UnknownStore is set on the first page if the scheduler keeps the reminders of another actor store. For CLIs
	// without MatchSchedulerPath, a sidecar also sets it if the scheduler lacks entries.
	UnknownStore bool `json:"unknownStore,omitempty"`
	// SchedulerID changes when the scheduler's data is created anew or restored. Only the first page has it, and none of an
	// older release.
	SchedulerID string `json:"schedulerId,omitempty"`
	// Next is empty on the last page.
	Next string `json:"next,omitempty"`
}

// An EntriesBatch has entries to compare or to write.
type EntriesBatch struct {
	Entries []Entry `json:"entries"`
	// Overwrite makes a write replace the entries that differ.
	Overwrite bool `json:"overwrite,omitempty"`
}

// An EntriesResult accounts for each entry of a batch once.
type EntriesResult struct {
	Written int `json:"written"`
	// Equal counts the entries that the target has, even if they have fired since, and those with no firing left.
	Equal int `json:"equal"`
	// Missing and Differing describe entries for the user, such as `job "report"`. After a write, none is missing.
	Missing   []string `json:"missing,omitempty"`
	Differing []string `json:"differing,omitempty"`
}
