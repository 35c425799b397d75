package sqlite

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/drivers/search/sqlsearch"
)

// invertedSchema has the tables of all inverted indexes. Its trigger also cleans up when an older sidecar deletes an index.
const invertedSchema = `
	CREATE TABLE IF NOT EXISTS search_pages (index_n INTEGER NOT NULL, page INTEGER NOT NULL, data BLOB, UNIQUE (index_n, page));
	CREATE TABLE IF NOT EXISTS search_slots (
		index_n INTEGER, id TEXT, slot INTEGER NOT NULL, PRIMARY KEY (index_n, id), UNIQUE (index_n, slot)) WITHOUT ROWID;
	CREATE TABLE IF NOT EXISTS search_changes (n INTEGER PRIMARY KEY, index_n INTEGER NOT NULL, id TEXT NOT NULL);
	CREATE INDEX IF NOT EXISTS search_changes_by_index ON search_changes (index_n);
	CREATE TRIGGER IF NOT EXISTS search_index_deleted AFTER DELETE ON search_indexes BEGIN
		DELETE FROM search_pages WHERE index_n = old.n;
		DELETE FROM search_slots WHERE index_n = old.n;
		DELETE FROM search_changes WHERE index_n = old.n;
	END`

// Watch needs no trigger for updates, because a sidecar deletes a document and inserts it again.
func (t tables) Watch(ctx context.Context) error {
	return t.exec(ctx, `
		CREATE TRIGGER IF NOT EXISTS {documents}_inserted AFTER INSERT ON {documents} BEGIN
			INSERT INTO search_changes (index_n, id) VALUES ({n}, new.id);
		END;
		CREATE TRIGGER IF NOT EXISTS {documents}_deleted AFTER DELETE ON {documents} BEGIN
			INSERT INTO search_changes (index_n, id) VALUES ({n}, old.id);
		END`)
}

func (t tables) Changes(ctx context.Context, limit, _ int, do sqlsearch.Each) error {
	return t.each(ctx, do, "SELECT c.n, id, content FROM search_changes c LEFT JOIN {documents} USING (id) WHERE index_n = {n} ORDER BY c.n LIMIT ?", limit)
}

func (t tables) HasChanges(ctx context.Context) (found bool, err error) {
	err = t.tx.QueryRowContext(ctx, t.sql("SELECT EXISTS (SELECT 1 FROM search_changes WHERE index_n = {n})")).Scan(&found)
	return found, err
}

func (t tables) Forget(ctx context.Context, numbers []int64) error {
	return t.exec(ctx, "DELETE FROM search_changes WHERE n IN (SELECT value FROM json_each(?))", filter.JSON(numbers))
}

func (t tables) Release(ctx context.Context, ids []string) (slots []int64, err error) {
	err = t.each(ctx, func(row sqlsearch.Row) error {
		slots = append(slots, 0)
		return row.Scan(&slots[len(slots)-1])
	}, "DELETE FROM search_slots WHERE index_n = {n} AND id IN (SELECT value FROM json_each(?)) RETURNING slot", filter.JSON(ids))
	return slots, err
}

func (t tables) Assign(ctx context.Context, ids []string, first int64) error {
	return t.exec(ctx, "INSERT INTO search_slots SELECT {n}, value, ? + key FROM json_each(?)", first, filter.JSON(ids))
}

func (t tables) Shed(ctx context.Context, limit int) (found bool, _ error) {
	for table, key := range map[string]string{"search_pages": "page", "search_slots": "slot", "search_changes": "n"} {
		statement := fmt.Sprintf("DELETE FROM %s WHERE index_n = {n} AND %s IN (SELECT %[2]s FROM %[1]s WHERE index_n = {n} LIMIT ?) RETURNING 1", table, key)
		err := t.each(ctx, func(sqlsearch.Row) error {
			found = true
			return nil
		}, statement, limit)
		if err != nil {
			return false, err
		}
	}
	return found, nil
}

func (t tables) ReadPages(ctx context.Context, numbers []int64) (map[int64][]byte, error) {
	pages := make(map[int64][]byte, len(numbers))
	return pages, t.each(ctx, func(row sqlsearch.Row) error {
		var number int64
		var data []byte
		err := row.Scan(&number, &data)
		pages[number] = data
		return err
	}, "SELECT page, data FROM json_each(?) CROSS JOIN search_pages ON index_n = {n} AND page = value", filter.JSON(numbers))
}

func (t tables) WritePages(ctx context.Context, pages map[int64][]byte) error {
	var rows [][]any
	for _, number := range slices.Sorted(maps.Keys(pages)) {
		rows = append(rows, []any{number, pages[number]})
	}
	return t.execAll(ctx, "INSERT INTO search_pages VALUES ({n}, ?, ?) ON CONFLICT DO UPDATE SET data = excluded.data", rows)
}

func (t tables) DeletePages(ctx context.Context, first, end int64) error {
	return t.exec(ctx, "DELETE FROM search_pages WHERE index_n = {n} AND page >= ? AND page < ?", first, end)
}
