package retrieval

import "sync"

// Counts says how far a transfer has come. The names in JSON are a contract with scripts.
type Counts struct {
	// Done counts the items that were exported or imported.
	Done int64 `json:"imported"`
	// Existing counts those that the target had already, and Rejected those that it lacks or has with other content.
	// In an export, Rejected counts what the source cannot list.
	Existing int64 `json:"existing"`
	Rejected int64 `json:"rejected"`
	// RejectedCollections counts the indexes or collections that the target cannot hold.
	RejectedCollections int64 `json:"-"`
	// Expected is the number of all items, which may be an estimate, or 0 if it is unknown.
	Expected int64 `json:"-"`
	// FileBytes is the sum of the bytes of files.
	FileBytes int64 `json:"-"`
}

// Progress receives the news of one transfer.
type Progress struct {
	// Warn is called for each thing that is left out. The arguments can have users' text.
	Warn func(format string, args ...any)

	mu     sync.Mutex
	counts Counts
}

// Counts returns the current counts. It may be called during the transfer.
func (p *Progress) Counts() Counts {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.counts
}

func (p *Progress) add(c Counts) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.counts.Done += c.Done
	p.counts.Existing += c.Existing
	p.counts.Rejected += c.Rejected
	p.counts.RejectedCollections += c.RejectedCollections
	p.counts.Expected += c.Expected
	p.counts.FileBytes += c.FileBytes
}
