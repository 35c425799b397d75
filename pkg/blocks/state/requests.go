package state

import "github.com/hyperdapr/dapr/pkg/blocks/state/store"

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
