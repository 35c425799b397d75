package transfer

import (
	"context"
	"errors"
	"hash/maphash"
	"slices"
	"sync"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

var (
	errExtraRow   = errors.New("the store has this row of another version: add --replace, which deletes it, or import into an empty store")
	errFoldedKey  = errors.New("the store cannot tell it from another key, which differs only in case, accents or trailing spaces: give the table a binary collation")
	errPartitions = errors.New("it is in several partitions, and the store has none: delete or rename all but one in the source")
)

// overlap finds the obstacles to an import that no single batch shows. Neither an export nor a store has its rows in a
// known order, so overlap keeps hashes of keys. All its maps stay empty in the usual case: a target without actors that
// tells all keys apart. It is safe for concurrent use.
type overlap struct {
	mu     sync.Mutex
	listed bool
	// unmatched has the target's actor rows that the export has not had so far.
	unmatched map[keyHash]struct{}
	// imported says for each actor of the target whether the export has it too.
	imported map[keyHash]bool
	// spellings has the key by its folded form, if the target folds keys.
	spellings map[keyHash]keyHash
	// partitions has the partition by the key, for the values that name one although the target has none.
	partitions map[keyHash]keyHash
}

// keyHash stands for a key that an import must remember, so that each key takes 8 bytes however long it is.
type keyHash uint64

var keySeed = maphash.MakeSeed()

func hashKey(key string) keyHash { return keyHash(maphash.String(keySeed, key)) }

// claim records that a slot belongs to an owner. It reports false if the slot has another owner.
func claim(owners map[keyHash]keyHash, slot, owner string) bool {
	if other, taken := owners[hashKey(slot)]; taken {
		return other == hashKey(owner)
	}
	owners[hashKey(slot)] = hashKey(owner)
	return true
}

// keyFolding returns nil if the store tells all keys apart.
func keyFolding(s *store.Store) driver.KeyFolder {
	if folding := s.Can.KeyFolder; folding != nil && folding.FoldsKeys() {
		return folding
	}
	return nil
}

// add notes a batch of the export. It refuses the rows that would replace another one, and returns the rest.
func (o *overlap) add(ctx context.Context, target *store.RowScan, replacing bool, rows []importedRow, result *stateapi.RowsResult) ([]importedRow, error) {
	folding := keyFolding(target.Store)
	if folding == nil && !slices.ContainsFunc(rows, func(row importedRow) bool { return row.Partition != "" }) {
		return rows, nil
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.listed {
		if err := o.list(ctx, target, replacing); err != nil {
			return nil, err
		}
		o.listed = true
	}
	partitioned := target.Store.Can.HasPartitions
	accepted := rows[:0]
	for _, row := range rows {
		if _, inTarget := o.imported[hashKey(row.Partition)]; inTarget && row.ActorType != "" {
			o.imported[hashKey(row.Partition)] = true
		}
		delete(o.unmatched, hashKey(row.Key))
		ownSpelling := folding == nil || claim(o.spellings, folding.FoldKey(row.Key), row.Key)
		onePartition := partitioned || row.source.Partition == "" || claim(o.partitions, row.Key, row.Partition)
		switch {
		case !ownSpelling:
			refuseRow(result, row.source, errFoldedKey)
		case !onePartition:
			refuseRow(result, row.source, errPartitions)
		default:
			accepted = append(accepted, row)
		}
	}
	return accepted, nil
}

// list notes the keys that the target has, unless the import deletes those that the export lacks.
func (o *overlap) list(ctx context.Context, target *store.RowScan, replacing bool) error {
	o.unmatched = make(map[keyHash]struct{})
	o.imported = make(map[keyHash]bool)
	o.spellings = make(map[keyHash]keyHash)
	o.partitions = make(map[keyHash]keyHash)
	if replacing || !target.Store.CanList() {
		return nil
	}
	folding := keyFolding(target.Store)
	return target.Keys(ctx, func(rows []store.AppRow) error {
		for _, row := range rows {
			if folding != nil {
				claim(o.spellings, folding.FoldKey(row.Key), row.Key)
			}
			if row.ActorType != "" && !row.BelongsToStore() {
				o.unmatched[hashKey(row.Key)] = struct{}{}
				o.imported[hashKey(row.Partition)] = false
			}
		}
		return nil
	})
}

// extraRows refuses the target's rows that the export lacks although it has their actor. It follows the last add.
func (o *overlap) extraRows(ctx context.Context, target *store.RowScan) (result stateapi.RowsResult, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.unmatched) == 0 {
		return result, nil
	}
	err = target.Keys(ctx, func(rows []store.AppRow) error {
		rows = slices.DeleteFunc(rows, func(row store.AppRow) bool {
			_, unmatched := o.unmatched[hashKey(row.Key)]
			return !unmatched || !o.imported[hashKey(row.Partition)]
		})
		for part := range slices.Chunk(rows, store.ScanReads) {
			extra, _, err := target.WithValues(ctx, part) // Some stores also list expired keys.
			if err != nil {
				return err
			}
			for i := range extra {
				refuseRow(&result, portable(&extra[i]), errExtraRow)
			}
		}
		return nil
	})
	return result, err
}
