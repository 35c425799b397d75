package stateapi

// MatchSchedulerPath is a POST that compares the scheduler with the one that the actor store remembers. It takes the
// Origin to compare with if the store remembers none, which may be zero, and responds with a SchedulerMatch.
const MatchSchedulerPath = "/v1.0-alpha1/transfer/scheduler"

// A SchedulerMatch is the result of that comparison.
type SchedulerMatch struct {
	Relation Relation `json:"relation,omitempty"`
	// Origin identifies the app's entries in the sidecar's scheduler.
	Origin Origin `json:"origin,omitzero"`
}

// A Relation says how a scheduler relates to the remembered one.
type Relation string

const (
	// NotCompared means that no scheduler is remembered, or that a program is too old to compare them.
	NotCompared Relation = ""
	// SameScheduler also stands for another one that the user has accepted.
	SameScheduler Relation = "same"
	// SplitScheduler is the remembered one, but the app has since had entries in another.
	SplitScheduler Relation = "split"
	// RestoredScheduler is another one that has had an import. The app has not run with it yet.
	RestoredScheduler Relation = "restored"
	// OtherScheduler is any other one, one that has lost its data, or none.
	OtherScheduler Relation = "other"
)

// LacksEntries reports whether the scheduler may lack some of the app's entries.
func (r Relation) LacksEntries() bool { return r == SplitScheduler || r == OtherScheduler }

// IsAnother reports whether the scheduler's data is not the remembered data.
func (r Relation) IsAnother() bool { return r == RestoredScheduler || r == OtherScheduler }
