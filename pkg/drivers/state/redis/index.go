package redis

import (
	"context"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// The index of the keys APP||TYPE||ID||KEY is the set APP||TYPE||index-KEY, with each ID. It may have IDs whose key is
// gone. A member is only ever removed with or after its key, so any number of scans can fill it at the same time.
// A database with shards has no index, because no transaction could change it together with a key.

const (
	// indexed is the metadata that makes an operation of a transaction update the index too.
	indexed = "daprIndexed"
	// whole is the member that a scan of the database adds last. An index without it is not read.
	whole = ""
	// smallDatabase is the most keys that Index scans, because a write waits for it.
	smallDatabase = 100_000
)

func indexKey(prefix, suffix string) string {
	return prefix + "index-" + strings.TrimPrefix(suffix, component.KeySeparator)
}

// indexWrite returns the change of the index that goes with a write, if the key is one of an actor.
func indexWrite(w write) (change write, ok bool) {
	parts := strings.SplitAfterN(w.key, component.KeySeparator, 3)
	rest := parts[len(parts)-1]
	end := strings.LastIndex(rest, component.KeySeparator)
	if end < 1 {
		return change, false
	}
	change = write{what: "add", key: indexKey(parts[0]+parts[1], rest[end:]), value: []byte(rest[:end])}
	if w.what == "delete" {
		change.what = "remove"
	}
	return change, true
}

// indexWrites returns the changes of both indexes that the metadata of a write asks for.
func (s *Store) indexWrites(w write, metadata map[string]string) (changes []write) {
	update := instanceindex.UpdateOf(w.key, metadata)
	if update == nil && metadata[indexed] == "" {
		return nil
	}
	if change, ok := indexWrite(w); ok {
		changes = append(changes, change)
	}
	if update != nil && update.ByKey {
		changes = append(changes, s.instancesOf(update.Prefix).byKey().entryWrites(update.ID, keyHeads(&update.Entry))...)
	}
	if prefix, id, ok := instanceindex.Split(w.key); ok && w.what == "delete" {
		return append(changes, s.instancesOf(prefix).entryWrites(id, "")...)
	}
	if update != nil {
		changes = append(changes, s.instancesOf(update.Prefix).entryWrites(update.ID, heads(&update.Entry))...)
	}
	return changes
}

// Indexed implements the building block's IndexKeeper.
func (s *Store) Indexed() map[string]string {
	if s.sharded.Load() {
		return nil
	}
	return map[string]string{indexed: "true"}
}

// Index implements the building block's Indexer. In a large database it leaves the work to the first Scan.
func (s *Store) Index(ctx context.Context, prefix, suffix string) error {
	if err := s.probeShards(ctx, prefix); err != nil {
		return err
	}
	if s.sharded.Load() { // an index from before the shards must not count if the data moves back
		return s.Outdate(ctx, prefix, suffix)
	}
	if ready, err := s.hasIndex(ctx, prefix, suffix); ready || err != nil {
		return err
	}
	if size, err := s.client.DBSize(ctx).Result(); size > smallDatabase || err != nil {
		return err
	}
	return s.scanDatabase(ctx, prefix, suffix, func([]string) error { return nil })
}

// Outdate implements the building block's IndexKeeper.
func (s *Store) Outdate(ctx context.Context, prefix, suffix string) error {
	if ready, err := s.hasIndex(ctx, prefix, suffix); !ready {
		return err
	}
	return s.client.SRem(ctx, indexKey(prefix, suffix), whole).Err()
}

// hasIndex takes a refusal for a no, because a user of the server may have no right to sets.
func (s *Store) hasIndex(ctx context.Context, prefix, suffix string) (bool, error) {
	ready, err := s.client.SIsMember(ctx, indexKey(prefix, suffix), whole).Result()
	if redis.HasErrorPrefix(err, "NOPERM") {
		return false, nil
	}
	return ready, err
}

// scanIndex calls found with the keys that the index names, some at a time.
func (s *Store) scanIndex(ctx context.Context, prefix, suffix string, found func(keys []string) error) error {
	for c := new(redisclient.ScanCursor); ; {
		ids, err := s.scanner.Step(ctx, s.client, c, func(pipe redis.Pipeliner, at uint64) *redis.ScanCmd {
			return pipe.SScan(ctx, indexKey(prefix, suffix), at, "", scanStep)
		})
		if err != nil {
			return err
		}
		keys := make([]string, 0, len(ids))
		for _, id := range ids {
			if id != whole {
				keys = append(keys, prefix+id+suffix)
			}
		}
		if err := found(keys); err != nil || c.At == 0 {
			return err
		}
	}
}

// scanDatabase is scanIndex without an index. It builds one, if the server has no shards and lets it write.
func (s *Store) scanDatabase(ctx context.Context, prefix, suffix string, found func(keys []string) error) error {
	scan, err := s.scanner.Keys(ctx, "")
	if err != nil {
		return err
	}
	glob := globEscaper.Replace(prefix) + "?*" + globEscaper.Replace(suffix)
	building := !s.sharded.Load()
	for !scan.Done() {
		keys, err := scan.Next(ctx, glob, scanStep)
		if err != nil {
			return err
		}
		members := make([]any, 0, len(keys)+1)
		for _, key := range keys {
			members = append(members, key[len(prefix):len(key)-len(suffix)])
		}
		if scan.Done() {
			members = append(members, whole)
		}
		if building && len(members) > 0 {
			building = s.client.SAdd(ctx, indexKey(prefix, suffix), members...).Err() == nil
		}
		if err := found(keys); err != nil {
			return err
		}
	}
	return nil
}
