package embeddedredis

import (
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/alicebob/miniredis/v2/hyperloglog"
	"github.com/alicebob/miniredis/v2/server"
)

var errHyperLogLog = errors.New("WRONGTYPE Key is not a valid HyperLogLog string value.") //nolint:revive // the text of Redis

// runOnHyperLogLog runs PFADD, PFCOUNT or PFMERGE. As in Redis, the value is a string.
func (d *database) runOnHyperLogLog(db int, command []string) any {
	if len(command) < 2 {
		return errArguments(command[0])
	}
	keys, elements := command[1:], []string(nil)
	if command[0] == "PFADD" {
		keys, elements = command[1:2], command[2:]
	}
	union, before := hyperloglog.New14(), ""
	for _, key := range keys {
		reply := d.ask(db, "GET", key)
		if isNull(reply) {
			continue
		}
		before, _ = decode(reply).(string)
		sketch, err := parseSketch(before)
		if err == nil {
			err = union.Merge(sketch)
		}
		if err != nil {
			return errHyperLogLog
		}
	}
	for _, e := range elements {
		union.Insert([]byte(e))
	}
	count := union.Estimate() // this also sorts the sketch, so that equal ones have equal bytes
	if command[0] == "PFCOUNT" {
		return int64(count)
	}
	data, err := union.MarshalBinary()
	if err != nil {
		return fmt.Errorf("ERR %w", err)
	}
	after := sketchHeader(data) + string(data)
	d.ask(db, "SET", keys[0], after, "KEEPTTL")
	switch {
	case command[0] == "PFMERGE":
		return server.Simple("OK")
	case after == before:
		return 0
	}
	return 1
}

// sketchHeader has a checksum, because the library trusts the bytes that it reads.
func sketchHeader(data []byte) string { return fmt.Sprintf("HYLL%08x", crc32.ChecksumIEEE(data)) }

func parseSketch(value string) (*hyperloglog.Sketch, error) {
	n := len(sketchHeader(nil))
	if len(value) < n || value[:n] != sketchHeader([]byte(value[n:])) {
		return nil, errHyperLogLog
	}
	sketch := hyperloglog.New14()
	return sketch, sketch.UnmarshalBinary([]byte(value[n:]))
}
