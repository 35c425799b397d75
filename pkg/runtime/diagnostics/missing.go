package diagnostics

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// NoteMissing notes that the app lacks a component or an activity that was asked for. A deployment cannot wait until
// that has become a symptom.
func (r *Recorder) NoteMissing(kind symptom.Kind, name string) {
	if r == nil || len(name) > maxStored {
		return
	}
	s := symptom.Subject{Kind: kind, Name: name}
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, isKnown := r.missing[s]; isKnown || len(r.missing) < maxSubjects {
		r.missing[s] = time.Now()
	}
}

func (r *Recorder) forgetMissing(isOver func(s symptom.Subject, last time.Time) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.missing, isOver)
}

// listMissing returns Report.Missing.
func (r *Recorder) listMissing() []symptom.Subject {
	r.forgetMissing(func(_ symptom.Subject, last time.Time) bool { return time.Since(last) > keepFailures })
	r.mu.RLock()
	all := slices.Collect(maps.Keys(r.missing))
	r.mu.RUnlock()
	for i := range all {
		all[i].Name = r.Shown(all[i].Name)
	}
	slices.SortFunc(all, func(a, b symptom.Subject) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
	})
	return all
}
