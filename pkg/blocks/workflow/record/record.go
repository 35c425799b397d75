// Package record keeps workflow instances in the state store of actors, with Dapr's keys and values.
//
// An instance has the row "metadata", five numbered tables (history, inbox, signature, sigcert, ext-sigcert), and the
// rows "customStatus", "propagated-history" and "attempts". The metadata says how long the tables are. Every transaction
// rewrites it on the condition of its ETag, so whoever has missed a write cannot write at all.
package record

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// MaxRows limits each table of an instance, such as its history.
const MaxRows = 1_000_000

var (
	// ErrNotFound means that there is no instance with the ID.
	ErrNotFound = errors.New("no such instance exists")
	// ErrConflict means that somebody else has written the instance since it was loaded. Load it again.
	ErrConflict = errors.New("another writer has changed the workflow instance")
	// ErrInvalid is wrapped by the error of a request that can never succeed.
	ErrInvalid = errors.New("invalid request")
)

// DamagedError says that a row of an instance is missing, or cannot be decoded or decrypted.
type DamagedError struct {
	ID string
	// Key names the first such row, such as "history-000004".
	Key string
	// Cause is nil if the row is missing.
	Cause error
}

// DecryptError is the Cause for a row that the store cannot decrypt.
type DecryptError string

func (e DecryptError) Error() string { return string(e) }

// Undecryptable reports whether the store cannot decrypt the row, as while its key is missing. The instance may be
// intact, so it must be neither failed nor committed. e may be nil.
func (e *DamagedError) Undecryptable() bool {
	return e != nil && errors.As(e.Cause, new(DecryptError))
}

func (e *DamagedError) Error() string {
	if errors.Is(e.Cause, errNewer) || e.Undecryptable() {
		return fmt.Sprintf("workflow instance %s cannot be read: %v", e.ID, e.Cause)
	}
	what := "is missing"
	if e.Cause != nil {
		what = "cannot be decoded: " + e.Cause.Error()
	}
	return fmt.Sprintf("the record of workflow instance %s is damaged: its row %s in the state store %s; restore the row or purge the instance", e.ID, e.Key, what)
}

// Backend is the state store. *state.Block implements it. Its methods are called from many goroutines and may
// block. A write that has returned an error may have been executed, or may be later.
type Backend interface {
	ActorStore() (state.ActorStore, error)
	GetActorKey(ctx context.Context, actorType, id, key string) (state.Item, error)
	GetActorKeys(ctx context.Context, actorType, id string, keys []string) ([]state.Item, error)
	GetKeyOfActors(ctx context.Context, actorType string, ids []string, key string) ([]state.Item, error)
	TransactActorKeys(ctx context.Context, actorType, id string, operations []state.Operation) error
	ListActors(ctx context.Context, actorType, key string, limit int, token string) (state.ActorsPage, error)
	IndexActors(ctx context.Context, actorType, key string) error
	ReindexActors(ctx context.Context, actorType, key string) error
	ScanActors(ctx context.Context, actorType, key string, visit func(id string, value []byte)) error
}

var _ Backend = (*state.Block)(nil)

// Options configures a Store. The zero value works.
type Options struct {
	// KeepRaw fills Instance.RawHistory.
	KeepRaw bool
}

// Store reads and writes the instances of one app. Without a store for actors, errors wrap state.ErrNoActorStore.
// It is safe for concurrent use.
type Store struct {
	// sawHold says that a commit or a scan has met a member of ListHeld.
	sawHold atomic.Bool

	backend   Backend
	actorType string
	keepRaw   bool
	fromDapr  summaries
	cursors   cursors
	upkeep    upkeep
	indexed   atomic.Bool // a commit has prepared the store for scans
}

// New returns a Store. actorType is "dapr.internal.NAMESPACE.APP.workflow".
func New(b Backend, actorType string, o Options) *Store {
	return &Store{backend: b, actorType: actorType, keepRaw: o.KeepRaw, cursors: cursors{maxAhead: maxAhead}, upkeep: newUpkeep()}
}

// Backend returns the state store that has the instances.
func (s *Store) Backend() Backend { return s.backend }

// Instance is what the store has of an instance. Commit and Purge keep it up to date. Others must not change it,
// nor its events, nor append to its slices. A slice that was read from it keeps its elements. It is not safe for
// concurrent use.
type Instance struct {
	ID string
	// Generation is 1 for a new instance, and 0 for one that does not exist.
	Generation uint64
	History    []*protos.HistoryEvent
	// RawHistory has the stored bytes of each event of History, if Options.KeepRaw is set.
	RawHistory [][]byte
	// Inbox has the events that no turn has handled, except those that Unread counts.
	Inbox []*protos.HistoryEvent
	// CustomStatus is nil if it is empty.
	CustomStatus *wrapperspb.StringValue
	// Signatures, Certificates and ExternalCertificates are the stored bytes of the tables signature, sigcert and
	// ext-sigcert.
	Signatures, Certificates, ExternalCertificates [][]byte
	// Propagated is the history that the instance got from its caller, or nil.
	Propagated *protos.PropagatedHistory
	// Attempts is what the engine has stored about the activities that it repeats, or empty.
	Attempts []byte

	stored
}

// stored is what a writer must know about the rows.
type stored struct {
	meta metadata
	// row is the value of the metadata, or nil if there is none. No two writes have the same.
	row []byte
	// etag is the store's ETag for row. It is empty if it has yet to be read.
	etag string
	// unread counts the events at the end of the inbox that Load has left out.
	unread int

	hasCustomStatus, hasPropagated bool // the row exists
	hasAttempts                    bool
	child                          childRows
	damaged                        bool
	progress                       progress
	tableBytes                     tableBytes
}

// Blank returns an instance that is assumed not to exist, which saves a read. If it does, Commit returns ErrConflict.
func Blank(id string) *Instance { return &Instance{ID: id} }

// Exists reports whether the instance has been created and not purged.
func (in *Instance) Exists() bool { return in.meta.exists() || in.damaged }

// Damaged reports whether Load has found a row that is missing or cannot be decoded.
func (in *Instance) Damaged() bool { return in.damaged }

// Unread returns how many events are missing at the end of Inbox, because a backlog changed faster than Load could read
// it. The history is always complete, and a waiting start is never missing, because it comes first.
func (in *Instance) Unread() int { return in.unread }

// BegunByDapr reports whether Dapr has written the current generation of the instance, also if others have since.
func (in *Instance) BegunByDapr() bool { return in.meta.begunByDapr }

// Unpublished returns that of the last commit. A record from Dapr or from before lifecycle events has none.
func (in *Instance) Unpublished() Unpublished { return in.meta.unpublished }

// Unpublished says which lifecycle events of an instance may not have been published yet.
type Unpublished struct {
	// Start stands for the event ExecutionStarted.
	Start bool
	// Last stands for so many of the history's last events ExecutionStalled and ExecutionCompleted.
	Last int
}

// Alarm names the one reminder that wakes an instance for its earliest timer, or for its start time. The zero value is none.
type Alarm struct {
	// ID is not 0, and differs from that of every other alarm of the instance.
	ID  uint64
	Due time.Time
}

// IsZero reports whether there is no alarm.
func (a Alarm) IsZero() bool { return a.ID == 0 }

// Rerun names the instance that has taken over the work of a failed one. The zero value is none.
type Rerun struct {
	ID string
	// Pending says that this instance may not have been created yet.
	Pending bool
}

// Summary describes the instance.
func (in *Instance) Summary() Summary { return in.meta.summary(in.ID) }

// Summary is what a list shows of an instance.
type Summary struct {
	ID, Name string
	Status   protos.OrchestrationStatus
	// Key is the instance's key, or "". In a record from before keys, it is one of the details.
	Key string
	// Created is the time of the event ExecutionStarted. Updated is the time of the history's last event, or Created.
	// A raised event never moves it back.
	Created, Updated time.Time
	// FirstCreated is Created of the first execution if the instance has continued as new, and otherwise zero. A record from
	// Dapr or from before this field lacks it.
	FirstCreated time.Time
	// FromDapr says that Dapr has made the last write. Its timers and activities were jobs of Dapr's scheduler.
	FromDapr bool
	// Working says that the instance has unfinished work, Expires when it is purged, and Alarm when it must wake. Ticket is its
	// place in the queues, and Rerun the instance that has taken over its work. A record from Dapr or from before these fields lacks them.
	Working bool
	Expires time.Time
	Alarm   Alarm
	Ticket  Ticket
	Rerun   Rerun
	// HeldSince is Change.HeldSince of the last commit. Such a write clears it too.
	HeldSince time.Time

	// Get fills the following fields, and so does List with Query.Details.

	// Start is the event ExecutionStarted, and End the event ExecutionCompleted. Each may be nil.
	Start, End *protos.HistoryEvent
	// Stall is the event ExecutionStalled of a stalled instance, or nil.
	Stall *protos.HistoryEvent
	// FirstTurn is the event WorkflowStarted just before Start in the history, or nil.
	FirstTurn *protos.HistoryEvent
	// CustomStatus is nil if it is empty.
	CustomStatus *wrapperspb.StringValue
	// Damage is not nil if a row was found to be damaged. Not all rows are read.
	Damage *DamagedError
}

// Change is what one commit writes. The zero value only takes the instance from other writers. Its events belong
// to the Instance after the commit.
type Change struct {
	// Reset begins the next generation. It first empties the history, the three tables of signing, the custom status
	// and the propagated history, but not the inbox.
	Reset bool
	// FirstCreated is for a Reset that creates the record: the time of the first execution, which has continued as new
	// before it was stored.
	FirstCreated time.Time
	// Generation replaces the number of the generation, if it is not 0.
	Generation uint64
	// Past, unless it is nil, first replaces the history within its generation. That also empties the tables signature and
	// sigcert, and clears the time of expiry.
	Past []*protos.HistoryEvent
	// History is appended.
	History []*protos.HistoryEvent
	// RawHistory has the bytes to store for each event of Past and History. If it is nil, the events are marshaled
	// deterministically.
	RawHistory [][]byte
	// DropInbox is how many events are removed from the start of the inbox.
	DropInbox int
	// Inbox is appended.
	Inbox []*protos.HistoryEvent
	// Backlog says that most of the inbox will outlast many commits. Events that stay there, or that DropInbox removes and
	// Inbox adds again, are then rarely rewritten. Dapr may be unable to read the instance until a commit without Backlog.
	Backlog bool
	// CustomStatus replaces the custom status, if it is not nil.
	CustomStatus *wrapperspb.StringValue
	// Signatures, Certificates and ExternalCertificates are appended.
	Signatures, Certificates, ExternalCertificates [][]byte
	// Propagated replaces the propagated history, if it is not nil.
	Propagated *protos.PropagatedHistory
	// Attempts replaces Instance.Attempts, if it is not nil. Reset first empties that.
	Attempts []byte
	// Working says that the instance has work that a dead owner would leave undone. Each commit says it anew.
	Working bool
	// Unpublished, Alarm and Ticket are also said anew by each commit. An instance with a time of expiry has no alarm.
	Unpublished Unpublished
	Alarm       Alarm
	Ticket      Ticket
	// HeldSince is when the running instance has begun to hold an activity, or zero. Each commit says it anew.
	HeldSince time.Time
	// Expires replaces the time at which retention purges the instance, if it is not zero. Reset first clears that time.
	Expires time.Time
	// Rerun replaces Summary.Rerun, if it is not nil. Reset first clears that.
	Rerun *Rerun
}

func (c *Change) replacesHistory() bool { return c.Reset || c.Past != nil }
