package store

import (
	"strings"

	"github.com/google/uuid"
)

// Lists and queries leave out the keys of outboxes. An app can have keys of the same form, because the ID of an
// event has it too. So a marker is recognized by its value.

// MarkerPrefix begins the keys of markers, and the IDs of Dapr's messages in its internal topic.
const MarkerPrefix = "outbox-"

// The values of a marker.
const (
	MarkerSaved   = `"saved"`
	MarkerRefused = `"refused"`
)

// DatabaseKey has the ID of the database. It has the form of a marker, so that it is hidden with them.
const DatabaseKey = MarkerPrefix + "00000000-0000-0000-0000-000000000000"

// LooksLikeMarker reports whether a key has the form of an outbox's marker.
func LooksLikeMarker(key string) bool {
	id, ok := strings.CutPrefix(key, MarkerPrefix)
	return ok && uuid.Validate(id) == nil
}

// IsMarker reports whether an outbox has saved the item.
func IsMarker(item Item) bool {
	if !LooksLikeMarker(item.Key) {
		return false
	}
	return item.Key == DatabaseKey || string(item.Data) == MarkerSaved || string(item.Data) == MarkerRefused
}
