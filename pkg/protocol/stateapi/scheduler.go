package stateapi

import (
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// The types of this file are the messages of schedulerapi.EntriesService, which sidecars call.

// An Owner is an app with one of its actor stores.
type Owner struct {
	schedulerapi.ScopedApp
	// StoreID is empty if the store has no ID yet.
	StoreID string `json:"storeID,omitempty"`
	// Scoped says that each store of the app has reminders of its own, as in the local service. Otherwise the app has one
	// set of reminders, which belongs to one store.
	Scoped bool `json:"scoped,omitempty"`
}

// A ListCall is the request of schedulerapi.EntriesList. The response is an EntriesPage.
type ListCall struct {
	Owner
	EntriesQuery
}

// A PutCall is the request of schedulerapi.EntriesPut. The response is an EntriesResult.
type PutCall struct {
	Owner
	EntriesBatch
	// CompareOnly stores nothing.
	CompareOnly bool `json:"compareOnly,omitempty"`
}

// A DeleteCall is the request of schedulerapi.EntriesDelete. The response is empty.
type DeleteCall struct {
	Owner
	// Keys identifies the entries to delete, at most MaxEntries.
	Keys []schedulerapi.Key `json:"keys"`
}

// A BindCall is the request of schedulerapi.EntriesBind, by which a sidecar says which actor store it has.
type BindCall struct {
	Owner
	// Accepted says that the user wants this store without the data of the former one.
	Accepted bool `json:"accepted,omitempty"`
	// Imported says that an import into this store is complete, so that the app must recover its workflows.
	Imported bool `json:"imported,omitempty"`
}

// A Binding is the response to a BindCall.
type Binding struct {
	// Switched says that the app has left timers or reminders with another store.
	Switched bool `json:"switched"`
}

// An OriginCall is the request of schedulerapi.EntriesOrigin. Its Owner needs no store and no scope.
type OriginCall struct {
	Owner
	// Used says that the app has had entries, in this scheduler or another one.
	Used bool `json:"used,omitempty"`
}

// An Origin identifies an app's entries in a scheduler. It is zero if the app has only had the reminders of workflows,
// which sidecars restore from the histories.
type Origin struct {
	// Since is stored beside the entries, so it changes only when they are lost.
	Since time.Time `json:"since,omitzero"`
	// Imported is the time of the last import for all apps or for this one, or zero.
	Imported time.Time `json:"imported,omitzero"`
	// LostWrites is when the scheduler found that its database lacks acknowledged writes, unless an import has followed.
	// It is also set for an app without entries, which may all be among the lost ones.
	LostWrites time.Time `json:"lostWrites,omitzero"`
	// LastUsed is like LostWrites, but has the last use of a database that a starting scheduler has taken for a backup.
	LastUsed time.Time `json:"lastUsed,omitzero"`
}
