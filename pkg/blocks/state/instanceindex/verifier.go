package instanceindex

import "context"

// ScanStep is about how many keys of the state, of any kind, one call of Verifier.Scan looks at.
const ScanStep = 2000

// Verifier is an Index that can be compared with the rows. A restore or a replication may change these without a mark,
// and leave them older or newer than their entries. The rules for the methods of Index apply.
type Verifier interface {
	Index
	// Scan returns the IDs of the instances among the next keys of the state, the newest first if the store knows them.
	// The cursor is 0 at the start, and next is 0 at the end.
	Scan(ctx context.Context, cursor uint64) (ids []string, next uint64, err error)
	// Differing returns the IDs whose entry is not the expected one and has no mark. nil expects that there is no entry.
	Differing(ctx context.Context, expected map[string]*Entry) (ids []string, err error)
	// Epoch returns a number that changes when the database shows signs of a restore, and whether SetVerified has been
	// called with it. A database that shows no such signs is always verified.
	Epoch(ctx context.Context) (epoch int64, verified bool, err error)
	// SetVerified ends a comparison of all instances that has begun in an epoch. It also corrects what the index derives
	// from its entries, so its cost may grow with the number of instances.
	SetVerified(ctx context.Context, epoch int64) error
}
