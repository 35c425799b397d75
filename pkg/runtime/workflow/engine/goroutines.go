package engine

import "sync"

// goroutineGroup is like sync.WaitGroup, but Go may be called during Wait. Placement and the results of activities
// start goroutines while the engine closes, and a sync.WaitGroup would panic then. The zero value works.
type goroutineGroup struct {
	mu      sync.Mutex
	running int
	// idle is closed when running falls to 0. It is nil unless somebody waits.
	idle chan struct{}
}

// Go runs f in a new goroutine.
func (g *goroutineGroup) Go(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running++
	go func() {
		defer g.done()
		f()
	}()
}

func (g *goroutineGroup) done() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running--
	if g.running == 0 && g.idle != nil {
		close(g.idle)
		g.idle = nil
	}
}

// Wait returns after a moment at which no goroutine has run.
func (g *goroutineGroup) Wait() {
	g.mu.Lock()
	if g.running > 0 && g.idle == nil {
		g.idle = make(chan struct{})
	}
	idle := g.idle
	g.mu.Unlock()
	if idle != nil {
		<-idle
	}
}
