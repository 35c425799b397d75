// Package unmatched finds the names that no code of the app responds to: those in settings, and those of raised events.
//
// A worker does not announce what it has registered or waits for, so all of this is inferred from the work that this
// sidecar has given to its workers.
package unmatched

import (
	"maps"
	"slices"
	"sync"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// maxNames limits a set of names, and maxLength a name in bytes. Callers of the API choose them.
const maxNames, maxLength = 1000, 256

// Names records the names of the workflows, activities or events that workers were given. Its zero value works. It is safe
// for concurrent use.
type Names struct {
	mu sync.RWMutex
	// works is true for a name that a worker has responded without a failure.
	works map[string]bool
}

// Add notes that a worker has responded.
func (n *Names) Add(name string, succeeded bool) {
	n.mu.RLock()
	works, known := n.works[name]
	n.mu.RUnlock()
	if works || known && !succeeded || len(name) > maxLength {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.works == nil {
		n.works = make(map[string]bool)
	}
	if known || len(n.works) < maxNames {
		n.works[name] = n.works[name] || succeeded
	}
}

func (n *Names) has(name string) bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.works[name]
}

// Meant returns the working name of which a name that no worker was given is a misspelling, or "".
func (n *Names) Meant(name string) string {
	n.mu.RLock()
	_, given := n.works[name]
	n.mu.RUnlock()
	if given {
		return ""
	}
	return n.Nearest(name)
}

// Nearest is Meant, but also for a name on which workers have only failed.
func (n *Names) Nearest(name string) string {
	n.mu.RLock()
	defer n.mu.RUnlock()
	if len(n.works) == maxNames || len(name) > maxLength {
		return ""
	}
	return symptom.Meant(name, slices.DeleteFunc(slices.Sorted(maps.Keys(n.works)), func(other string) bool { return !n.works[other] }))
}
