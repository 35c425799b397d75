package state

import (
	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
)

// Requests and results.
type (
	// GetRequest reads the value of a key.
	GetRequest = store.GetRequest
	// Item is a key with its value.
	Item = store.Item
	// Condition has the options of a write.
	Condition = store.Condition
	// SaveRequest sets the value of a key.
	SaveRequest = store.SaveRequest
	// Operation is one step of a transaction.
	Operation = store.Operation
	// KeysRequest is a request for a page of keys.
	KeysRequest = store.KeysRequest
	// KeysPage has keys in the store's own order.
	KeysPage = store.KeysPage
)

// ErrCannotList is wrapped by the error of a list operation if the store's driver cannot list keys.
var ErrCannotList = stateerr.ErrCannotList

// Unanswered reports whether err may mean that no response arrived. In that case, the database may have executed the
// write.
func Unanswered(err error) bool { return store.Unanswered(err) }

// Optional interfaces of drivers.
type (
	// UniqueETagger is a driver that never reuses an ETag for a key, even after a delete.
	UniqueETagger = driver.UniqueETagger
	// SlotFinder is a driver whose transactions may be limited to the keys of one slot.
	SlotFinder = driver.SlotFinder
	// ETagPredictor is a driver that knows the ETag that a conditional write of bytes gives to its key.
	ETagPredictor = driver.ETagPredictor
	// FencedWriter is a driver with a faster way for transactions that have a fence.
	FencedWriter = driver.FencedWriter
	// Scanner is a driver that reads many keys with their values faster than by KeysLike and BulkGet.
	Scanner = driver.Scanner
	// Indexer is a Scanner that is faster with an index.
	Indexer = driver.Indexer
	// IndexKeeper is an Indexer whose database cannot detect by itself which writes affect the index.
	IndexKeeper = driver.IndexKeeper
	// PrefixLister is a driver whose KeysLike supports "%" only at the end of a pattern.
	PrefixLister = driver.PrefixLister
	// ConflictReporter is a driver that returns an ETagError whenever a first-write finds a value.
	ConflictReporter = driver.ConflictReporter
)
