package redis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
)

// Redis has no triggers. But every release keeps the set of ids, so an older sidecar has created or purged instances if
// the set and the entries differ in size. A rebuild then marks all instances, a few at a time. Its key has the phase and
// the cursor, so that sidecars share the work and a restart loses none.

// The phases of a rebuild.
const (
	findKeys    = "keys"    // adds the instances in the database to the set; only if the set is not whole
	findEntries = "entries" // adds those that have an entry, because they may be gone
	markIDs     = "ids"     // marks the members of the set
)

// rebuildSteps limits the commands that look through keys in one call of Stale.
const rebuildSteps = 8

// beginScript begins a rebuild if one is needed. It returns the rebuild or "", the number of marks, and 1 if the sizes
// differ.
var beginScript = entryScript + `local ids, entries, lists, marks, rebuild = unpack(KEYS)
dropHalf(entries, lists)
local at, marked = redis.call("GET", rebuild) or "", redis.call("HLEN", marks)
local whole = redis.call("SISMEMBER", ids, "")
local differs = redis.call("SCARD", ids) - whole ~= redis.call("HLEN", entries)
if whole == 0 and string.sub(at, 1, 4) ~= "` + findKeys + `" then
  at = "` + findKeys + ` 0"
  redis.call("SET", rebuild, at)
elseif differs and at == "" and marked == 0 then
  at = "` + findEntries + ` 0"
  redis.call("SET", rebuild, at)
end
return {at, marked, differs and 1 or 0}`

// advanceScript replaces the rebuild ARGV[1] with ARGV[2], unless another sidecar was faster. "" ends it.
// ARGV[3] is the process of its cursor. That has a key of its own, because older sidecars parse the first one.
const advanceScript = `if redis.call("GET", KEYS[1]) ~= ARGV[1] then return 0 end
if ARGV[2] == "" then return redis.call("DEL", KEYS[1], KEYS[2]) end
redis.call("SET", KEYS[1], ARGV[2])
redis.call("SET", KEYS[2], ARGV[3])
return 0`

// repairScript has four values in ARGV for each instance: its id, the version of its mark, its heads, and those by key.
// The key of its metadata follows those of the index. If that was missing and is there now, the mark stays.
var repairScript = entryScript + `local ids, entries, lists, marks, keyEntries, keyLists = unpack(KEYS, 1, 6)
for i = 1, #ARGV / 4 do
  local id, version, heads, keyHeads = unpack(ARGV, 4 * i - 3, 4 * i)
  if redis.call("HGET", marks, id) == version and (heads ~= "" or redis.call("EXISTS", KEYS[6 + i]) == 0) then
    redis.call(heads == "" and "SREM" or "SADD", ids, id)
    setEntry(entries, lists, marks, id, heads)
    setEntry(keyEntries, keyLists, marks, id, keyHeads)
  end
end
return 0`

// Stale implements instanceindex.Index.
func (x instances) Stale(ctx context.Context) (marks []instanceindex.Mark, more bool, err error) {
	state, err := x.store.client.Eval(ctx, beginScript, []string{x.ids, x.entries, x.lists, x.marks, x.rebuild}).Slice()
	if err != nil {
		return nil, false, fmt.Errorf("redis: %w", err)
	}
	at, _ := state[0].(string)
	marked, _ := state[1].(int64)
	rebuildFollows := at == "" && state[2] == int64(1)
	for step := 0; at != "" && marked == 0 && step < rebuildSteps; step++ {
		if at, marked, err = x.advance(ctx, at); err != nil {
			return nil, false, fmt.Errorf("redis: %w", err)
		}
	}
	if marked > 0 || at == "" && state[0] != "" { // another sidecar may have marked some in this rebuild
		if marks, more, err = x.readMarks(ctx); err != nil {
			return nil, false, fmt.Errorf("redis: %w", err)
		}
	}
	return marks, more || at != "" || rebuildFollows, nil
}

// advance does one step of a rebuild. It returns where the rebuild is then, or "" at its end.
func (x instances) advance(ctx context.Context, at string) (next string, marked int64, err error) {
	client := x.store.client
	phase, digits, _ := strings.Cut(at, " ")
	var c redisclient.ScanCursor
	c.At, _ = strconv.ParseUint(digits, 10, 64) // a damaged one begins the phase again
	processKey := x.rebuild + "-server"
	c.Process, err = client.Get(ctx, processKey).Result()
	if err != nil && !errors.Is(err, redis.Nil) {
		return "", 0, err
	}
	var found []string
	var members []any
	switch phase {
	case findKeys:
		found, err = x.scanIDs(ctx, &c, scanStep)
		for _, id := range found {
			members = append(members, id)
		}
		if c.At == 0 {
			members, next = append(members, whole), findEntries+" 0"
		}
	case findEntries:
		found, err = x.store.scanner.Step(ctx, client, &c, func(pipe redis.Pipeliner, at uint64) *redis.ScanCmd {
			return pipe.HScan(ctx, x.entries, at, "", scanStep)
		})
		for i := 0; i < len(found); i += 2 {
			members = append(members, found[i])
		}
		next = markIDs + " 0"
	default:
		// The server may return more than it is asked for, and one call of Stale should return them all.
		found, err = x.store.scanner.Step(ctx, client, &c, func(pipe redis.Pipeliner, at uint64) *redis.ScanCmd {
			return pipe.SScan(ctx, x.ids, at, "", instanceindex.Batch*4/5)
		})
		if err == nil {
			marked, err = int64(len(found)), x.Mark(ctx, found)
		}
	}
	if err == nil && len(members) > 0 {
		err = client.SAdd(ctx, x.ids, members...).Err()
	}
	switch {
	case errors.Is(err, redisclient.ErrScanInterrupted):
		next = phase + " 0"
	case err != nil:
		return "", 0, err
	case c.At != 0:
		next = phase + " " + strconv.FormatUint(c.At, 10)
	}
	return next, marked, client.Eval(ctx, advanceScript, []string{x.rebuild, processKey}, at, next, c.Process).Err()
}

func (x instances) readMarks(ctx context.Context) (marks []instanceindex.Mark, more bool, err error) {
	for cursor := uint64(0); ; {
		var pairs []string
		if pairs, cursor, err = x.store.client.HScan(ctx, x.marks, cursor, "", instanceindex.Batch).Result(); err != nil {
			return nil, false, err
		}
		for i := 0; i+1 < len(pairs); i += 2 {
			if len(marks) == instanceindex.Batch {
				return marks, true, nil
			}
			version, _ := strconv.ParseInt(pairs[i+1], 10, 64)
			marks = append(marks, instanceindex.Mark{ID: pairs[i], Version: version})
		}
		if cursor == 0 {
			return marks, false, nil
		}
	}
}

// Mark implements instanceindex.Index.
func (x instances) Mark(ctx context.Context, ids []string) error {
	version := rand.Int64()
	var pairs []any
	for _, id := range ids {
		if id != whole {
			pairs = append(pairs, id, version)
		}
	}
	if len(pairs) == 0 {
		return nil
	}
	return x.store.client.HSet(ctx, x.marks, pairs...).Err()
}

// Repair implements instanceindex.Index.
func (x instances) Repair(ctx context.Context, repairs []instanceindex.Repair) error {
	keys := []string{x.ids, x.entries, x.lists, x.marks, x.byKey().entries, x.byKey().lists}
	var args []any
	for _, r := range repairs {
		keys = append(keys, x.prefix+r.ID+instanceindex.Suffix)
		args = append(args, r.ID, r.Version, heads(r.Entry), keyHeads(r.Entry))
	}
	return x.store.client.Eval(ctx, repairScript, keys, args...).Err()
}
