package workers

import (
	"context"
	"slices"
)

// Hold keeps new items from all workers, also from those that connect later, or ends that. A held worker stays connected,
// and can respond to the items that it has. For everything else, including Options.Connected, it counts as gone.
func (p *Pool) Hold(ctx context.Context, hold bool) {
	p.mu.Lock()
	if p.holding != hold {
		before := p.capacity()
		p.holding = hold
		p.workers, p.held = p.held, p.workers
		p.noteChange(before)
		p.wakeAll()
	}
	p.mu.Unlock()
	p.announce(ctx)
}

// Connections returns the number of connected workers, including the held ones.
func (p *Pool) Connections() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.workers) + len(p.held)
}

// all returns the connected workers, including the held ones. The caller holds mu.
func (p *Pool) all() []*worker { return slices.Concat(p.workers, p.held) }
