package failures

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

const (
	// MaxActivities limits the activities of one instance that activityRetries repeats at the same time, because their
	// Attempts are one row. With maxTexts, that row stays below 300 KB.
	MaxActivities = 10_000
	// maxMessage limits the type and the message of an attempt's error, and maxTexts the different ones of an instance, in bytes.
	maxMessage = 500
	maxTexts   = 16 << 10

	// version is the first byte of all that this package encodes.
	version = 1
)

// heldUntil is the Due of a held activity. A sidecar that knows no holds takes it for a long postponement, and so also starts
// the activity once the code waits for it.
var heldUntil = time.Date(2200, time.January, 1, 0, 0, 0, 0, time.UTC)

// batchHeldUntil is the Due of an activity that is HeldWithBatch, and overAt that of one that is Over. A sidecar that does not
// know them takes them for long pauses, which a retry ends.
var batchHeldUntil, overAt = heldUntil.AddDate(1, 0, 0), heldUntil.AddDate(2, 0, 0)

// Attempt is the current or the next attempt of an activity that has failed before, is held, or is over.
type Attempt struct {
	// Failed counts the earlier attempts, and so identifies this one. Exempt of them came before the last manual retry, and
	// do not count for maxAttempts.
	Failed, Exempt int
	// Due is the end of the pause, in whole milliseconds. It is zero once the attempt is sent.
	Due time.Time
	// FailedAt, ErrorType and Error describe the last failure.
	FailedAt         time.Time
	ErrorType, Error string
}

// Paused reports whether the attempt waits for its time.
func (a Attempt) Paused() bool { return !a.Due.IsZero() }

// Held reports whether the pause has no time limit, because the code does not wait for the activity.
func (a Attempt) Held() bool { return a.Due.Equal(heldUntil) || a.HeldWithBatch() }

// HeldWithBatch reports whether the attempt is Held because the code has left a whole batch at once, and not this call alone.
func (a Attempt) HeldWithBatch() bool { return a.Due.Equal(batchHeldUntil) }

// Postponed reports whether the pause ends once the code waits for the activity. That is so for a hold, and for the limited
// pause that a retry from before holds has set. Any other pause follows a failure since the last retry.
func (a Attempt) Postponed() bool { return a.Held() || a.Paused() && a.Exempt == a.Failed }

// Hold returns the attempt as a held one.
func (a Attempt) Hold() Attempt {
	if !a.Held() {
		a.Due = heldUntil
	}
	return a
}

// HoldWithBatch returns the attempt as one that is HeldWithBatch.
func (a Attempt) HoldWithBatch() Attempt {
	a.Due = batchHeldUntil
	return a
}

// Over reports whether an activity of a completed instance gets no further attempt, although the history lacks its result.
func (a Attempt) Over() bool { return a.Due.Equal(overAt) }

// End returns the attempt as one that is Over.
func (a Attempt) End() Attempt { return Attempt{Failed: a.Failed, Exempt: a.Failed, Due: overAt} }

// Start returns the attempt without its pause or hold.
func (a Attempt) Start() Attempt {
	a.Due = time.Time{}
	return a
}

// Next returns the attempt that follows a TaskFailed, without a pause.
func (a Attempt) Next(failed *protos.HistoryEvent) Attempt {
	details := detailsOf(failed)
	return Attempt{
		Failed: max(a.Failed, AttemptOf(failed)) + 1, Exempt: a.Exempt, FailedAt: failed.GetTimestamp().AsTime(),
		ErrorType: printable.Head(details.GetErrorType(), maxMessage), Error: printable.Head(details.GetErrorMessage(), maxMessage),
	}
}

// Attempts has the attempts of an instance, by the IDs of their TaskScheduled events. A first attempt has no entry, unless it was held.
type Attempts map[int32]Attempt

// FirstDue returns when the first pause ends, or zero if there is none. A hold does not count.
func (all Attempts) FirstDue() (first time.Time) {
	for _, a := range all {
		if a.Paused() && !a.Held() && (first.IsZero() || a.Due.Before(first)) {
			first = a.Due
		}
	}
	return first
}

// EndPauses returns the paused attempts whose time hasCome accepts, without their pauses. It ends no hold.
func (all Attempts) EndPauses(hasCome func(time.Time) bool) Attempts {
	ended := make(Attempts)
	for id, a := range all {
		if a.Paused() && !a.Held() && hasCome(a.Due) {
			ended[id] = a.Start()
		}
	}
	return ended
}

// HasPostponed reports whether some attempt is Postponed. It allocates nothing, because each turn asks.
func (all Attempts) HasPostponed() bool { return all.has(Attempt.Postponed) }

// HasHeld reports whether some attempt is Held.
func (all Attempts) HasHeld() bool { return all.has(Attempt.Held) }

func (all Attempts) has(matches func(Attempt) bool) bool {
	for _, a := range all {
		if matches(a) {
			return true
		}
	}
	return false
}

// WithAbandoned adds a hold for each open activity that the last retry has abandoned, as only retries from before holds did. It may
// change all. The hold counts as a further attempt, because that is what ends an abandonment in that format too.
func (all Attempts) WithAbandoned(history []*protos.HistoryEvent) Attempts {
	abandoned := workflowhistory.LastAbandoned(history)
	if len(abandoned) == 0 {
		return all
	}
	var steps workflowhistory.Steps
	for _, e := range history {
		steps.Add(e)
	}
	if all == nil {
		all = make(Attempts)
	}
	for id, failed := range abandoned {
		step, exists := steps.Get(id)
		if exists && !step.Done && abandoned.LeavesOut(id, all[id].Failed) {
			all[id] = Attempt{Failed: failed + 1, Exempt: failed + 1}.Hold()
		}
	}
	return all
}

// Renew grants each activity all its attempts again.
func (all Attempts) Renew() {
	for id, a := range all {
		a.Exempt = a.Failed
		all[id] = a
	}
}

// Encode returns the row for the attempts, which is empty, but not nil, if there are none. It stores each text once,
// because the activities of a fan-out usually fail alike.
func (all Attempts) Encode() []byte {
	if len(all) == 0 {
		return []byte{}
	}
	var texts, entries []byte
	numbers := map[string]int64{"": 0}
	numberOf := func(text string) int64 {
		if _, known := numbers[text]; !known && len(texts)+len(text) <= maxTexts {
			numbers[text] = int64(len(numbers))
			texts = protowire.AppendString(texts, text)
		}
		return numbers[text]
	}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		a := all[id]
		for _, n := range (entry{int64(id), int64(a.Failed), int64(a.Exempt), toMillis(a.Due), toMillis(a.FailedAt), numberOf(a.ErrorType), numberOf(a.Error)}) {
			entries = protowire.AppendVarint(entries, uint64(n))
		}
	}
	return append(protowire.AppendBytes([]byte{version}, texts), entries...)
}

// entry has the varints of one attempt in a row.
type entry [7]int64

// Decode reverses Encode. It returns nil and an error for a row that is damaged or has another version.
func Decode(row []byte) (all Attempts, _ error) {
	if len(row) == 0 {
		return all, nil
	}
	if row[0] != version {
		return nil, fmt.Errorf("the row has the unknown version %d", row[0])
	}
	encoded, n := protowire.ConsumeBytes(row[1:])
	if n < 0 {
		return nil, protowire.ParseError(n)
	}
	row = row[1+n:]
	texts := make(map[int64]string)
	for number := int64(1); len(encoded) > 0; number++ {
		texts[number], n = protowire.ConsumeString(encoded)
		if n < 0 {
			return nil, protowire.ParseError(n)
		}
		encoded = encoded[n:]
	}
	all = make(Attempts)
	for len(row) > 0 {
		var e entry
		for i := range e {
			value, n := protowire.ConsumeVarint(row)
			if n < 0 {
				return nil, protowire.ParseError(n)
			}
			e[i] = int64(value)
			row = row[n:]
		}
		all[int32(e[0])] = Attempt{Failed: int(e[1]), Exempt: int(e[2]), Due: fromMillis(e[3]), FailedAt: fromMillis(e[4]), ErrorType: texts[e[5]], Error: texts[e[6]]}
	}
	return all, nil
}

func toMillis(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

func fromMillis(n int64) time.Time {
	if n == 0 {
		return time.Time{}
	}
	return time.UnixMilli(n).UTC()
}
