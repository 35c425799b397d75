package state

import (
	"context"
	"slices"
	"strings"

	"github.com/google/uuid"
)

// Lists and queries leave out the keys of outboxes. An app can have keys of the same form, because the ID of an
// event has it too. So a marker is recognized by its value.

func looksLikeMarker(key string) bool {
	id, ok := strings.CutPrefix(key, markerPrefix)
	return ok && uuid.Validate(id) == nil
}

// isMarker reports whether an outbox has saved the item.
func isMarker(item Item) bool {
	if !looksLikeMarker(item.Key) {
		return false
	}
	return item.Key == databaseKey || string(item.Data) == saved || string(item.Data) == refused
}

// withoutMarkers removes the keys of outboxes from a list of the app's keys.
func (b *Block) withoutMarkers(ctx context.Context, storeName string, keys []string) ([]string, error) {
	suspects := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !looksLikeMarker(key) })
	items, err := b.BulkGet(ctx, storeName, suspects, 0, nil)
	if err != nil {
		return nil, err
	}
	hidden := make(map[string]bool, len(items))
	for _, item := range items {
		hidden[item.Key] = isMarker(item) || len(item.Data) == 0 // most markers are deleted at once
	}
	return slices.DeleteFunc(keys, func(key string) bool { return hidden[key] }), nil
}
