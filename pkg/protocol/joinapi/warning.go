package joinapi

import (
	"slices"
	"sync"
)

// Warning is a sentence for the user during a session.
type Warning struct {
	// About is its subject. The user sees only the first warning about each, also of several sidecars.
	About string `json:"about"`
	Text  string `json:"text"`
}

// Subjects remembers what a session has warned about. Its zero value works, and it is safe for concurrent use.
type Subjects struct {
	mu  sync.Mutex
	all []string
}

// Add reports whether a subject is new, and among the first MaxWarnings.
func (s *Subjects) Add(about string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.all) == MaxWarnings || slices.Contains(s.all, about) {
		return false
	}
	s.all = append(s.all, about)
	return true
}
