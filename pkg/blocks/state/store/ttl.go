package store

import (
	"maps"
	"slices"
	"strconv"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
)

// TTLKey is the metadata of a write that has the value's time to live, in seconds.
const TTLKey = "ttlInSeconds"

// neverExpires reports whether a time to live is 0 or -1, which both mean that the value stays.
func neverExpires(ttl string) bool {
	seconds, err := strconv.Atoi(ttl)
	return err == nil && (seconds == 0 || seconds == -1)
}

// checkTTL refuses a time to live that the driver would ignore, because the store would serve the value for ever.
func (s *Store) checkTTL(metadata map[string]string) error {
	ttl := metadata[TTLKey]
	if ttl == "" || neverExpires(ttl) || s.Can.Has(contrib.FeatureTTL) {
		return nil
	}
	return stateerr.NoTTL(s.Name)
}

// lifetime removes a time to live that means that the value never expires: several drivers would delete the value at
// once. To override a default of the component or of the database, it leaves -1.
func (s *Store) lifetime(metadata map[string]string) map[string]string {
	if ttl := metadata[TTLKey]; ttl == "" || !neverExpires(ttl) {
		return metadata
	}
	rest := maps.Clone(metadata)
	delete(rest, TTLKey)
	if s.Can.HasDefaultTTL || s.Expires {
		rest[TTLKey] = "-1"
	}
	return rest
}

// InheritTTL gives the time to live in a transaction's metadata to the operations that have none of their own. Drivers
// read only that of an operation. It does not change its arguments.
func InheritTTL(operations []Operation, metadata map[string]string) []Operation {
	ttl := metadata[TTLKey]
	if ttl == "" {
		return operations
	}
	operations = slices.Clone(operations)
	for i := range operations {
		o := &operations[i]
		if o.Metadata[TTLKey] != "" {
			continue
		}
		inherited := make(map[string]string, len(o.Metadata)+1)
		maps.Copy(inherited, o.Metadata)
		inherited[TTLKey] = ttl
		o.Metadata = inherited
	}
	return operations
}
