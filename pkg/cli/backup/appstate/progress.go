package appstate

import (
	"fmt"
	"sync"

	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// The units in which a phase counts its work.
const (
	noUnit    = ""
	byteUnit  = "byte"
	rowUnit   = "row"
	entryUnit = "entry"
)

// Progress says how far a transfer has come. Its zero value works, and goroutines may share it.
type Progress struct {
	mu          sync.Mutex
	phase, unit string
	done, total int64
}

// String returns a line such as "Writing statestore: 2000 of 5000 rows".
func (p *Progress) String() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.unit == noUnit:
		return p.phase
	case p.unit == byteUnit && p.total > 0:
		return fmt.Sprintf("%s: %d %%", p.phase, 100*p.done/p.total)
	case p.unit == byteUnit:
		return fmt.Sprintf("%s: %d MiB", p.phase, p.done>>20)
	case p.total > 0:
		return fmt.Sprintf("%s: %d of %s", p.phase, p.done, quantity.Count(int(p.total), p.unit))
	}
	return p.phase + ": " + quantity.Count(int(p.done), p.unit)
}

// begin begins a phase. total is 0 if it is unknown.
func (p *Progress) begin(phase, unit string, total int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.phase, p.unit = phase, unit
	p.done, p.total = 0, total
}

func (p *Progress) advance(n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done += int64(n)
}
