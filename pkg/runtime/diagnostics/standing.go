package diagnostics

import (
	"slices"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// Show reports a symptom until remove is called. It is for a state that nothing retries, so that no further failure
// would keep it from being forgotten.
func (r *Recorder) Show(s symptom.Symptom) (remove func()) {
	if r == nil {
		return func() {}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.standing = append(r.standing, &s)
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.standing = slices.DeleteFunc(r.standing, func(other *symptom.Symptom) bool { return other == &s })
	}
}
