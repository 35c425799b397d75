package redis

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
)

// instances is the index of an app's workflow instances. All its lists are in one sorted set, so that a script can
// declare the keys that it changes. A member is a head and the instance's id, and a head is the name of a list and the
// order in it. All scores are 0, because a score cannot hold a time in nanoseconds.
type instances struct {
	store  *Store
	prefix string
	// These are keys. ids is the set of index.go. entries has the heads of each id, and marks the version of its mark.
	// rebuild has the progress of a rebuild, under the name that released sidecars use.
	ids, entries, lists, marks, rebuild string
}

func (s *Store) instancesOf(prefix string) instances {
	base := prefix + "index-v1-"
	return instances{s, prefix, indexKey(prefix, instanceindex.Suffix), base + "entries", base + "lists", base + "marks", base + "sweep"}
}

// InstanceIndex implements instanceindex.Driver.
func (s *Store) InstanceIndex(ctx context.Context, prefix string) (instanceindex.Index, error) {
	if s.sharded.Load() {
		return nil, nil
	}
	x := s.instancesOf(prefix)
	if ready, err := s.indexSetup.Ready(ctx, s.log, x.checkRights); !ready || s.sharded.Load() {
		return nil, err
	}
	return x, nil
}

// checkRights tries commands of the index with arguments that change nothing.
func (x instances) checkRights(ctx context.Context) error {
	if err := x.store.probeShards(ctx, x.prefix); err != nil {
		return err
	}
	pipe := x.store.client.Pipeline()
	tries := []redis.Cmder{
		pipe.ZAddXX(ctx, x.lists, redis.Z{Member: ""}), pipe.ZRem(ctx, x.lists, ""), pipe.Exists(ctx, x.lists),
		pipe.ZLexCount(ctx, x.lists, "(", "("), pipe.ZRangeByLex(ctx, x.lists, &redis.ZRangeBy{Min: "(", Max: "("}),
		pipe.HDel(ctx, x.marks, ""), pipe.HLen(ctx, x.entries), pipe.HScan(ctx, x.marks, 0, "", 1),
		pipe.SCard(ctx, x.ids), pipe.SScan(ctx, x.ids, 0, "", 1), pipe.StrLen(ctx, x.rebuild), pipe.Scan(ctx, 0, x.rebuild, 1),
	}
	redisclient.Exec(ctx, pipe)
	for _, try := range tries {
		switch err := try.Err(); {
		case redis.HasErrorPrefix(err, "NOPERM"), redis.HasErrorPrefix(err, "unknown command"):
			return fmt.Errorf("%w: %w", instanceindex.ErrRefused, err)
		case err != nil && !isResponse(err): // the server checks rights before it gives another response, such as OOM
			return fmt.Errorf("redis: %w", err)
		}
	}
	return nil
}

// The names of the lists that are not by status.
const workingList, expiringList = "w", "e"

func statusList(name *int64, status int32) string {
	if name == nil {
		return fmt.Sprintf("s%d", status)
	}
	return fmt.Sprintf("n%016x.%d", uint64(*name), status)
}

// signBit makes the hexadecimal digits of orders sort as the numbers do.
const signBit = 1 << 63

func head(list string, order int64) string {
	return fmt.Sprintf("%s:%016x:", list, uint64(order)^signBit)
}

// heads returns the value of an entry, which is "" for nil.
func heads(e *instanceindex.Entry) string {
	if e == nil {
		return ""
	}
	all := head(statusList(nil, e.Status), e.Order) + " " + head(statusList(&e.Name, e.Status), e.Order)
	if e.Working {
		all += " " + head(workingList, 0)
	}
	if e.Expires != 0 {
		all += " " + head(expiringList, e.Expires)
	}
	return all
}

// entryWrites returns the operations of write.lua that replace the heads of an entry, or with "" remove it.
func (x instances) entryWrites(id, heads string) []write {
	return []write{
		{what: "entry", key: x.entries, value: []byte(id)},
		{what: "argument", key: x.lists, value: []byte(heads)},
		{what: "argument", key: x.marks},
	}
}

// rangesScript runs a command for each pair of bounds, at one moment. ARGV has the limit, or "" to count, and the pairs.
const rangesScript = `local results = {}
for i = 2, #ARGV, 2 do
  if ARGV[1] == "" then
    results[i / 2] = redis.call("ZLEXCOUNT", KEYS[1], ARGV[i], ARGV[i + 1])
  else
    results[i / 2] = redis.call("ZRANGEBYLEX", KEYS[1], ARGV[i], ARGV[i + 1], "LIMIT", 0, ARGV[1])
  end
end
return results`

// ranges returns a result of rangesScript for each status of r, or one for another list.
func (x instances) ranges(ctx context.Context, r instanceindex.Range, limit string) ([]any, error) {
	args := []any{limit}
	add := func(list string) {
		args = append(args, "["+head(list, r.From.Order)+r.From.ID, "("+strings.TrimSuffix(head(list, r.To), ":")+";")
	}
	switch {
	case r.List == instanceindex.Working:
		add(workingList)
	case r.List == instanceindex.Expiring:
		add(expiringList)
	case r.Key != 0:
		x = x.byKey()
		for _, status := range r.Statuses {
			add(keyList(r.Key, r.Name, status))
		}
	default:
		for _, status := range r.Statuses {
			add(statusList(r.Name, status))
		}
	}
	return x.store.client.Eval(ctx, rangesScript, []string{x.lists}, args...).Slice()
}

// Read implements instanceindex.Index.
func (x instances) Read(ctx context.Context, r instanceindex.Range, limit int) (hits []instanceindex.Hit, err error) {
	lists, err := x.ranges(ctx, r, strconv.Itoa(limit))
	if err != nil {
		return nil, fmt.Errorf("redis: %w", err)
	}
	for i, list := range lists {
		members, _ := list.([]any)
		for _, member := range members {
			text, _ := member.(string)
			_, rest, _ := strings.Cut(text, ":")
			digits, id, _ := strings.Cut(rest, ":")
			order, err := strconv.ParseUint(digits, 16, 64)
			if err != nil {
				return nil, fmt.Errorf("redis: the index %s is damaged: delete that key: %w", x.lists, err)
			}
			hit := instanceindex.Hit{Position: instanceindex.Position{Order: int64(order ^ signBit), ID: id}}
			if r.List == instanceindex.ByStatus {
				hit.Status = r.Statuses[i]
			}
			hits = append(hits, hit)
		}
	}
	slices.SortFunc(hits, func(a, b instanceindex.Hit) int { return a.Compare(b.Position) })
	return hits[:min(limit, len(hits))], nil
}

// Count implements instanceindex.Index.
func (x instances) Count(ctx context.Context, r instanceindex.Range) (map[int32]int, error) {
	r.From.ID = ""
	lists, err := x.ranges(ctx, r, "")
	if err != nil {
		return nil, fmt.Errorf("redis: %w", err)
	}
	counts := make(map[int32]int)
	for i, list := range lists {
		if n, _ := list.(int64); n > 0 {
			counts[r.Statuses[i]] = int(n)
		}
	}
	return counts, nil
}
