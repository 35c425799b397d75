package redis

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
)

// slots is the number of hash slots.
const slots = 16384

// probeShards finds out whether the one address of the component is a proxy for several shards, unless that is known.
// It runs a script with two keys that begin with the prefix, because a user may have no right to others.
func (s *Store) probeShards(ctx context.Context, prefix string) error {
	if s.probed.Load() || s.sharded.Load() {
		return nil
	}
	prefix, _, _ = strings.Cut(prefix, "{") // a hash tag would put both into one slot
	err := s.client.Eval(ctx, "return 0", []string{prefix + "||a", prefix + "||b"}).Err()
	if err != nil && !isResponse(err) {
		return fmt.Errorf("redis: %w", err)
	}
	if crossesSlots(err) {
		s.sharded.Store(true)
	}
	mayUseOtherKeys := redis.HasErrorPrefix(err, "NOPERM") && strings.Contains(err.Error(), "key")
	s.probed.Store(!mayUseOtherKeys)
	return nil
}

// crossesSlots knows the errors of both clients.
func crossesSlots(err error) bool {
	return err != nil && strings.HasPrefix(strings.TrimPrefix(err.Error(), "ERR "), "CROSSSLOT")
}

// SlotSuffix implements the building block's SlotFinder.
func (s *Store) SlotSuffix(key, other string) string {
	if !s.sharded.Load() {
		return ""
	}
	return slotSuffix(key, other)
}

// slotSuffix must never change its results, because sidecars find each other's keys by them.
func slotSuffix(key, other string) string {
	want := hashed(other)
	if have := hashed(key); have == want || have != key {
		return ""
	}
	if suffix := "{" + want + "}"; hashed(key+suffix) == want {
		return suffix
	}
	// One of the keys has a stray brace. The suffix is then the first number in braces that leads to the slot.
	sample := hashed(key + "{0}")
	number := strings.LastIndexByte(sample, '0')
	before, after, slot := crc16(0, sample[:number]), sample[number+1:], crc16(0, want)%slots
	for n := range 1000 * slots {
		if digits := strconv.Itoa(n); crc16(crc16(before, digits), after)%slots == slot {
			return "{" + digits + "}"
		}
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

// crc16 continues the checksum from which Redis computes a slot, CRC-16/XMODEM. Both clients keep theirs internal.
func crc16(sum uint16, text string) uint16 {
	for i := range len(text) {
		sum ^= uint16(text[i]) << 8
		for range 8 {
			sum = sum<<1 ^ sum>>15*0x1021
		}
	}
	return sum
}
