package app

import "sync"

// maxHandlers limits the names in Handlers, because each job may have its own. Forgetting one only makes work wait.
const maxHandlers = 4096

// Process identifies the running process of an app. It changes at each sign of a restart, which may be a false alarm.
type Process uint64

// Process returns the current process of the app. A nil Channel has only one.
func (c *Channel) Process() Process {
	if c == nil {
		return 0
	}
	return Process(c.restarts.Load())
}

// Handlers has the names of the handlers, such as routes or jobs, on which the current process of an app has succeeded. It
// tells the 404 of a handler, which drops work, from that of a version without the handler. It is safe for concurrent use,
// and its zero value works.
type Handlers struct {
	mu      sync.Mutex
	process Process
	names   map[string]bool
}

// Add notes a success. p is the process from before the call, so that a late response does not vouch for its successor.
func (h *Handlers) Add(p Process, name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p < h.process || p == h.process && h.names[name] {
		return
	}
	if h.names == nil || p > h.process || len(h.names) == maxHandlers {
		h.process = p
		h.names = make(map[string]bool)
	}
	h.names[name] = true
}

// Has reports whether the process has succeeded on the handler.
func (h *Handlers) Has(p Process, name string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return p == h.process && h.names[name]
}
