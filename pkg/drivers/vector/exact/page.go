package exact

// This file limits how much of a collection one call of a driver goes through.

const (
	// maxListedBytes keeps a page below the 4 MiB that a gRPC client accepts by default.
	maxListedBytes = 3 << 20
	// A step of a deletion takes a fraction of a second, so other writes get their turn.
	maxDeletedRecords = 2000
	maxDeletedBytes   = 8 << 20
)

// Page counts the records that a call has taken.
type Page struct {
	// Limit is the most records.
	Limit int
	// Full says that Add has refused a record, so there is a next page.
	Full bool

	records         int
	bytes, maxBytes int64
}

// PageForList returns an empty page of a listing.
func PageForList(limit int) *Page { return &Page{Limit: limit, maxBytes: maxListedBytes} }

// PageForDelete returns an empty page for one step of a deletion.
func PageForDelete() *Page { return &Page{Limit: maxDeletedRecords, maxBytes: maxDeletedBytes} }

// Add takes a record of that size, and reports whether it fits. The first always does, and none after a refusal.
func (p *Page) Add(bytes int64) bool {
	p.records++
	p.bytes += bytes
	p.Full = p.records > 1 && (p.records > p.Limit || p.bytes > p.maxBytes)
	return !p.Full
}

// Next returns the cursor of the next page, given the position of the last record that has fit. It is "" at the end.
func (p *Page) Next(last string) string {
	if p.Full {
		return last
	}
	return ""
}
