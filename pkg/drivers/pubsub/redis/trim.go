package redis

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// Redis keeps an entry after its acknowledgement. This file removes the entries that no reader needs any more.

var _ broker.Trimmer = (*driver)(nil)

const (
	// historyBytes is how much of its newest events a topic keeps for later subscribers, even if they are handled.
	historyBytes = 1 << 20
	// trimBytes is how much a session acknowledges between two trims of an app's topic.
	trimBytes = historyBytes / 4
	// trimInterval is the pause between two trims of an internal topic, so that many acknowledgements share one.
	trimInterval = time.Second
	// maxRemoved is the most entries that one run of removeScript reads. It blocks the server meanwhile.
	maxRemoved = 500
)

// measureScript returns the length of a stream, and the mean size of up to 100 of its newest entries. It stops reading at
// the number of bytes in its argument.
const measureScript = `local count, bytes, before = 0, 0, "+"
while count < 100 and bytes < tonumber(ARGV[1]) do
	local entries = redis.call("XREVRANGE", KEYS[1], before, "-", "COUNT", 5)
	for _, entry in ipairs(entries) do
		if entry[1] ~= before then
			count = count + 1
			for _, text in ipairs(entry[2]) do bytes = bytes + #text end
		end
	end
	if #entries < 5 then break end
	before = entries[5][1]
end
return {redis.call("XLEN", KEYS[1]), math.floor(bytes / math.max(count, 1))}`

// removeScript reads entries, and removes those that no group has pending. It takes the first and the last ID, the number
// of entries, a text that marks the metadata of entries to keep, and the names of the groups. All groups must have read
// up to the last ID. It returns the last ID that it has read, and how many entries it has read and removed.
//
// It reads nothing if there is a new group. It uses XTRIM where it can, because XDEL can make the lag of a group unknown.
const removeScript = `if #redis.call("XINFO", "GROUPS", KEYS[1]) ~= #ARGV - 4 then return {"", 0, 0} end
local entries = redis.call("XRANGE", KEYS[1], ARGV[1], ARGV[2], "COUNT", ARGV[3])
if #entries == 0 then return {"", 0, 0} end
local last, kept, removed = entries[#entries][1], {}, {}
for i = 5, #ARGV do
	for _, pending in ipairs(redis.call("XPENDING", KEYS[1], ARGV[i], entries[1][1], last, 1000000) or {}) do kept[pending[1]] = true end
end
for _, entry in ipairs(entries) do
	local marked = ARGV[4] ~= "" and entry[2][3] == "metadata" and string.find(entry[2][4], ARGV[4], 1, true)
	if not kept[entry[1]] and not marked then removed[#removed + 1] = entry[1] end
end
if ARGV[1] == "-" and #removed == #entries then
	redis.call("XTRIM", KEYS[1], "MAXLEN", redis.call("XLEN", KEYS[1]) - #removed)
elseif #removed > 0 then
	redis.call("XDEL", KEYS[1], unpack(removed))
end
return {last, #entries, #removed}`

// trimLater waits until enough was acknowledged, and then trims the stream. A failure does not end the session.
func (s *session) trimLater(ctx context.Context) error {
	select {
	case <-s.trimWanted:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case s.trimming <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	s.untrimmed.Store(0)
	keep := int64(historyBytes)
	if s.internal {
		keep = 0
	}
	result, err := s.trim(ctx, s.topic, keep, false)
	<-s.trimming
	s.warnOfTrim(ctx, s.topic, err)
	// Each trim reads the events that keep failing. Waiting for as many acknowledged bytes keeps that cost in proportion.
	s.untrimmed.Add(-result.passed)
	if s.internal {
		backoff.Sleep(ctx, trimInterval)
	}
	return ctx.Err()
}

// noteAcknowledged wakes trimLater when it is worth it.
func (s *session) noteAcknowledged(size int) {
	untrimmed := s.untrimmed.Add(int64(size))
	if s.internal || untrimmed >= trimBytes {
		goroutine.Wake(s.trimWanted)
	}
}

func (d *driver) warnOfTrim(ctx context.Context, topic string, err error) {
	if err != nil && ctx.Err() == nil {
		d.trimWarning.Do(func() {
			d.log.Warnf("cannot remove the handled events of the stream %s, which needs the commands EVAL, XINFO, XRANGE, XREVRANGE, XLEN, XTRIM and XDEL: %v", topic, err)
		})
	}
}

// trimResult describes one trim.
type trimResult struct {
	// unread counts the removed entries of a topic without subscribers.
	unread int64
	// passed estimates the bytes of the old entries that had to stay.
	passed int64
}

// trim removes the handled entries of a stream, except about keep bytes of its newest ones. If the server is short of
// memory, it also removes dead letters that subscribers have acknowledged, and the events of a topic without subscribers.
func (d *driver) trim(ctx context.Context, topic string, keep int64, short bool) (result trimResult, err error) {
	length, mean, err := d.measure(ctx, topic)
	if err != nil {
		return result, err
	}
	excess := length - (keep+mean-1)/mean
	if excess <= 0 {
		return result, nil
	}
	all, err := d.readersOf(ctx, topic)
	if err != nil {
		return result, err
	}
	subscribed := len(all.groups) > 0
	if !subscribed && !short {
		return result, nil
	}
	mark := `"` + envelope.OriginKey + `"`
	if subscribed && short {
		mark = ""
	}
	var names []any
	for _, g := range all.groups {
		names = append(names, g.Name)
	}
	last := all.leastRead()
	for first := "-"; excess > 0; {
		count := min(excess, maxRemoved, historyBytes/mean+1)
		response, err := d.client.Eval(ctx, removeScript, []string{topic}, slices.Concat([]any{first, last, count, mark}, names)...).Slice()
		if err != nil {
			return result, err
		}
		reached, _ := response[0].(string)
		read, _ := response[1].(int64)
		removed, _ := response[2].(int64)
		result.passed += (read - removed) * mean
		if !subscribed {
			result.unread += removed
		}
		if read < count {
			break
		}
		if result.passed > 0 {
			first = following(position(reached))
		}
		excess -= read
	}
	return result, nil
}

// measure returns the length of a stream, and an estimate of the bytes in each entry, which is at least 1.
func (d *driver) measure(ctx context.Context, topic string) (length, mean int64, err error) {
	response, err := d.client.Eval(ctx, measureScript, []string{topic}, historyBytes).Int64Slice()
	if err != nil {
		return 0, 0, err
	}
	return response[0], max(response[1], 1), nil
}

// previousID returns the greatest ID below that of an entry. Servers before Redis 6.2 have no exclusive ranges.
func previousID(id string) string {
	at, number := splitID(id)
	if number == 0 {
		return fmt.Sprintf("%d-%d", at-1, uint64(math.MaxUint64))
	}
	return fmt.Sprintf("%d-%d", at, number-1)
}
