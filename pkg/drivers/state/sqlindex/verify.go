package sqlindex

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
)

var _ instanceindex.Verifier = index{}

// The table of counts also has the epoch in which each app's entries were verified, as the bucket of a row with
// epochBits. A table of its own would need new rights. No level has these bits, so no count includes the row.
const epochBits = -1

// allApps is the list of the epoch in which the index was created. Its first build leaves nothing to verify.
const allApps = 0

// lookupSize is how many entries one query of Differing reads.
const lookupSize = 100

// Scan implements instanceindex.Verifier. The cursor is the number of the last row that it has looked at.
func (x index) Scan(ctx context.Context, cursor uint64) (ids []string, next uint64, err error) {
	below := int64(math.MaxInt64)
	if cursor != 0 {
		below = int64(cursor)
	}
	query := fmt.Sprintf("SELECT %[1]s, CASE WHEN %[2]s THEN key ELSE '' END FROM %[3]s WHERE %[1]s < $1 ORDER BY %[1]s DESC LIMIT $2",
		x.rowID, x.isMetadata("key"), x.state)
	var (
		key  string
		rows int
	)
	err = x.db.Query(ctx, Statement{query, []any{below, instanceindex.ScanStep}}, []any{&below, &key}, func() {
		rows++
		if prefix, id, ok := instanceindex.Split(key); ok && prefix == x.prefix {
			ids = append(ids, id)
		}
	})
	if rows < instanceindex.ScanStep {
		return ids, 0, err
	}
	return ids, uint64(below), err
}

// Differing implements instanceindex.Verifier.
func (x index) Differing(ctx context.Context, expected map[string]*instanceindex.Entry) (ids []string, err error) {
	for batch := range slices.Chunk(slices.Collect(maps.Keys(expected)), lookupSize) {
		stored, err := x.lookUp(ctx, batch, instanceindex.Suffix)
		if err != nil {
			return nil, err
		}
		byKey, err := x.lookUp(ctx, batch, keyEntrySuffix)
		if err != nil {
			return nil, err
		}
		for _, id := range batch {
			agrees := stored[id].is(expected[id]) && byKey[id].is(storedKeyEntry(expected[id]))
			if !agrees && !stored[id].marked {
				ids = append(ids, id)
			}
		}
	}
	return ids, nil
}

type storedEntry struct {
	instanceindex.Entry
	exists, marked bool
}

// is compares a row with an entry, or with nil for none. No row has a column for Entry.Key.
func (e storedEntry) is(want *instanceindex.Entry) bool {
	if want == nil {
		return !e.exists
	}
	e.Key = want.Key
	return e.exists && e.Entry == *want
}

// lookUp returns the entries or the key entries that exist of 1 to lookupSize instances.
func (x index) lookUp(ctx context.Context, ids []string, suffix string) (map[string]storedEntry, error) {
	// The IDs are repeated to fill the parameters, so that the database has to prepare only one statement.
	parameters := make([]string, lookupSize)
	keys := make([]any, lookupSize)
	for i := range lookupSize {
		parameters[i] = fmt.Sprint("$", i+1)
		keys[i] = x.prefix + ids[i%len(ids)] + suffix
	}
	query := "SELECT key, stale IS NOT NULL, coalesce(name, 0), coalesce(status, 0), coalesce(place, 0), coalesce(working, false), coalesce(expires, 0) FROM " +
		x.entries + " WHERE key IN (" + strings.Join(parameters, ", ") + ")"
	var (
		key string
		e   = storedEntry{exists: true}
	)
	app := instanceindex.Hash(x.prefix)
	stored := make(map[string]storedEntry, len(ids))
	err := x.db.Query(ctx, Statement{query, keys}, []any{&key, &e.marked, &e.Name, &e.Status, &e.Order, &e.Working, &e.Expires}, func() {
		e.Name ^= app
		stored[strings.TrimSuffix(key[len(x.prefix):], suffix)] = e
	})
	return stored, err
}

// Epoch implements instanceindex.Verifier.
func (x index) Epoch(ctx context.Context) (epoch int64, verified bool, err error) {
	if x.epoch == "" {
		return 0, true, nil
	}
	query := fmt.Sprintf("SELECT epoch, EXISTS (SELECT 1 FROM %s WHERE list IN ($1, %d) AND bits = %d AND bucket = epoch) FROM (SELECT %s AS epoch) AS present",
		x.counts, allApps, epochBits, x.epoch)
	err = x.db.Query(ctx, Statement{query, []any{instanceindex.Hash(x.prefix)}}, []any{&epoch, &verified}, func() {})
	return epoch, verified, err
}

// SetVerified implements instanceindex.Verifier.
func (x index) SetVerified(ctx context.Context, epoch int64) error {
	if err := x.correctCounts(ctx); err != nil {
		return err
	}
	if x.epoch == "" {
		return nil
	}
	app := instanceindex.Hash(x.prefix)
	return x.db.Transact(ctx,
		Statement{fmt.Sprintf("DELETE FROM %s WHERE list = $1 AND bits = %d", x.counts, epochBits), []any{app}},
		Statement{x.noteEpoch("$1", "$2"), []any{app, epoch}})
}

// noteEpoch returns the statement that notes an epoch as verified.
func (s *Schema) noteEpoch(list, epoch string) string {
	return fmt.Sprintf("INSERT INTO %s VALUES (%s, %d, %s, 0, 1) ON CONFLICT DO NOTHING", s.counts, list, epochBits, epoch)
}

// correctCounts counts the entries again if the counts disagree with them, as after a restore of both while the triggers
// were active. That is done for all apps, because the counts by name do not say whose they are.
func (x index) correctCounts(ctx context.Context) error {
	query := fmt.Sprintf(`SELECT EXISTS (SELECT 1 FROM (
		SELECT status, -count(*) AS n FROM %s WHERE app = $1 AND status IS NOT NULL GROUP BY status
		UNION ALL SELECT status, n FROM %s WHERE app = $1
		UNION ALL SELECT status, n FROM %s WHERE list = $1 AND bits = %d) AS parts GROUP BY status HAVING sum(n) <> 0)`,
		x.entries, x.changes, x.counts, levels[len(levels)-1])
	var wrong bool
	if err := x.db.Query(ctx, Statement{query, []any{instanceindex.Hash(x.prefix)}}, []any{&wrong}, func() {}); err != nil {
		return err
	}
	if !wrong {
		return nil
	}
	return x.db.Transact(ctx, x.recount...)
}

// clearCounts returns the statement that deletes all counts.
func (s *Schema) clearCounts() string {
	return fmt.Sprintf("DELETE FROM %s WHERE bits <> %d", s.counts, epochBits)
}

// countEntries returns the statement that adds all entries to the counts.
func (s *Schema) countEntries() string {
	return s.addToCounts("(SELECT app, name, status, place, 1 AS n FROM " + s.entries + " WHERE app IS NOT NULL) AS entries")
}
