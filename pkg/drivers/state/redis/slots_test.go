package redis

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSlotSuffix(t *testing.T) {
	assert.Equal(t, uint16(0x31C3), crc16(crc16(0, "1234"), "56789"), "the check value of the specification")
	assert.Equal(t, "{a||left}", slotSuffix("a||owner", "a||left"))
	assert.Equal(t, "{t}", slotSuffix("a||owner", "a||{t}left"))
	assert.Empty(t, slotSuffix("{a}||owner", "{a}||left"))
	for _, pair := range [][2]string{{"a||owner", "a||b}"}, {"a{0||owner", "a{0||b"}, {"a{}0||owner", "a{}0||b"}, {"a{||owner", "a{||b}"}} {
		key, other := pair[0], pair[1]
		assert.Equal(t, crc16(0, hashed(other))%slots, crc16(0, hashed(key+slotSuffix(key, other)))%slots, pair)
	}
}
