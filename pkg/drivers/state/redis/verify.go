package redis

import (
	"context"
	"fmt"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
)

var _ instanceindex.Verifier = instances{}

// Scan implements instanceindex.Verifier.
func (x instances) Scan(ctx context.Context, at uint64) (ids []string, next uint64, err error) {
	c := redisclient.ScanCursor{At: at} // What one verification misses after a failover, the next one finds.
	ids, err = x.scanIDs(ctx, &c, instanceindex.ScanStep)
	if err != nil {
		return nil, 0, fmt.Errorf("redis: %w", err)
	}
	return ids, c.At, nil
}

// scanIDs returns the instances among about count keys of the database.
func (x instances) scanIDs(ctx context.Context, c *redisclient.ScanCursor, count int64) (ids []string, err error) {
	keys, err := x.store.scanner.Step(ctx, x.store.client, c, func(pipe redis.Pipeliner, at uint64) *redis.ScanCmd {
		return pipe.Scan(ctx, at, globEscaper.Replace(x.prefix)+"?*"+instanceindex.Suffix, count)
	})
	for _, key := range keys {
		ids = append(ids, key[len(x.prefix):len(key)-len(instanceindex.Suffix)])
	}
	return ids, err
}

// differingScript has three values in ARGV for each instance: its id, the expected heads, and those by key. Entries by
// key whose lists are lost count as missing.
var differingScript = entryScript + `local entries, marks, keyEntries, keyLists = unpack(KEYS)
dropHalf(keyEntries, keyLists)
local ids = {}
for i = 1, #ARGV, 3 do
  local id = ARGV[i]
  local agrees = (redis.call("HGET", entries, id) or "") == ARGV[i + 1] and (redis.call("HGET", keyEntries, id) or "") == ARGV[i + 2]
  if not agrees and not redis.call("HGET", marks, id) then
    ids[#ids + 1] = id
  end
end
return ids`

// Differing implements instanceindex.Verifier.
func (x instances) Differing(ctx context.Context, expected map[string]*instanceindex.Entry) ([]string, error) {
	var args []any
	for id, entry := range expected {
		args = append(args, id, heads(entry), keyHeads(entry))
	}
	ids, err := x.store.client.Eval(ctx, differingScript, []string{x.entries, x.marks, x.byKey().entries, x.byKey().lists}, args...).StringSlice()
	if err != nil {
		return nil, fmt.Errorf("redis: %w", err)
	}
	return ids, nil
}

// Epoch implements instanceindex.Verifier. Redis shows no signs of a restore.
func (instances) Epoch(context.Context) (epoch int64, verified bool, err error) { return 0, true, nil }

// SetVerified implements instanceindex.Verifier. Redis counts the members of the lists, so there is nothing to correct.
func (instances) SetVerified(context.Context, int64) error { return nil }
