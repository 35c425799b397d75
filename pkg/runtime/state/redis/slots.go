package redis

import (
	"strings"

	library "github.com/dapr/components-contrib/common/component/redis"
)

// SlotSuffix implements the building block's SlotFinder.
func (s *Store) SlotSuffix(key, other string) string {
	if s.client.Settings.RedisType != library.ClusterType {
		return ""
	}
	want := hashed(other)
	if suffix := "{" + want + "}"; hashed(key) != want && hashed(key+suffix) == want {
		return suffix
	}
	return ""
}

// hashed returns the part of a key from which a cluster computes its slot.
func hashed(key string) string {
	_, rest, _ := strings.Cut(key, "{")
	if tag, _, closed := strings.Cut(rest, "}"); closed && tag != "" {
		return tag
	}
	return key
}
