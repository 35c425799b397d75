package diagnostics

import (
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// Retry describes the last failure of an item that will be tried again, perhaps by another replica.
type Retry struct {
	// Attempts is how often the item has failed on all replicas, as far as that is known.
	Attempts int
	// Within is the time after which the next attempt should have its result.
	Within time.Duration
}

// NoteRetry completes the failure that Record has just noted. If the next attempt is overdue by symptom.Patience, the
// symptom ends, because another replica has taken the item, or the user has removed it.
func (r *Recorder) NoteRetry(s symptom.Subject, item string, retry Retry) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	f := r.byKind[s.Kind][s]
	if f == nil {
		return
	}
	if own := f.items[item]; own != nil {
		retry.Attempts = max(retry.Attempts, own.count) // Some brokers count no deliveries.
	}
	for _, open := range []*streak{&f.all, f.items[item]} {
		if open != nil {
			open.attempts = retry.Attempts
			open.overdue = time.Now().Add(retry.Within + symptom.Patience)
		}
	}
}

// LastFailure returns the last failure of an item for which NoteRetry was called, however briefly that has been failing.
// found is false if the item has succeeded since, or is not among those that the Recorder follows.
func (r *Recorder) LastFailure(s symptom.Subject, item string) (last symptom.Symptom, found bool) {
	if !r.Failing() {
		return last, false
	}
	r.mu.RLock()
	if f := r.byKind[s.Kind][s]; f != nil && f.items[item] != nil {
		last = f.items[item].symptom(s)
	}
	r.mu.RUnlock()
	last.Error = r.shownError(last)
	return last, last.Attempts > 0
}
