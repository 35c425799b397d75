package postgresql

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/drivers/search/sqlsearch"
)

// invertedSchema returns the statements that create the tables of all inverted indexes.
//
// The triggers' function has its owner's rights, so an older sidecar needs no new ones. It notes nothing for an index
// that is being deleted. A join for that would lose the order of the rows.
func invertedSchema(names *strings.Replacer) string {
	body := names.Replace(`BEGIN
		INSERT INTO {changes} (index_n, id) SELECT index_n, id FROM changed WHERE (SELECT true FROM {indexes} WHERE n = index_n);
		RETURN NULL;
	END`)
	return names.Replace(`
		CREATE TABLE {pages} (index_n bigint REFERENCES {indexes} ON DELETE CASCADE, page bigint, data bytea, PRIMARY KEY (index_n, page));
		ALTER TABLE {pages} ALTER data SET STORAGE EXTERNAL, SET (toast_tuple_target = 8160);
		CREATE TABLE {slots} (
			index_n bigint REFERENCES {indexes} ON DELETE CASCADE, id text COLLATE "C", slot bigint NOT NULL, PRIMARY KEY (index_n, id), UNIQUE (index_n, slot));
		CREATE TABLE {changes} (
			index_n bigint REFERENCES {indexes} ON DELETE CASCADE, n bigint GENERATED ALWAYS AS IDENTITY, id text COLLATE "C" NOT NULL, PRIMARY KEY (index_n, n));
		SELECT set_config('search_path', current_setting('search_path') || ', pg_temp', true);
		CREATE OR REPLACE FUNCTION {note}() RETURNS trigger LANGUAGE plpgsql SECURITY DEFINER SET search_path FROM CURRENT AS `) +
		"'" + strings.ReplaceAll(body, "'", "''") + "'" + names.Replace(`;
		CREATE TRIGGER inserted AFTER INSERT ON {documents} REFERENCING NEW TABLE AS changed EXECUTE FUNCTION {note}();
		CREATE TRIGGER updated AFTER UPDATE ON {documents} REFERENCING NEW TABLE AS changed EXECUTE FUNCTION {note}();
		CREATE TRIGGER deleted AFTER DELETE ON {documents} REFERENCING OLD TABLE AS changed EXECUTE FUNCTION {note}()`)
}

// Watch does nothing, because the triggers cover all indexes.
func (tables) Watch(context.Context) error { return nil }

func (t tables) Changes(ctx context.Context, limit, bytes int, do sqlsearch.Each) error {
	const query = `SELECT n, id, (SELECT content FROM {documents} d WHERE d.index_n = $1 AND d.id = c.id) AS content
		FROM {changes} c WHERE index_n = $1 ORDER BY n LIMIT $2`
	return t.each(ctx, do, withinBytes("n, id, content", query, "n"), t.n, limit, bytes)
}

// HasChanges orders the notes so that it uses the index, because the table is mostly deleted rows.
func (t tables) HasChanges(ctx context.Context) (found bool, err error) {
	err = t.tx.QueryRow(ctx, t.names.Replace("SELECT (SELECT n FROM {changes} WHERE index_n = $1 ORDER BY n LIMIT 1) IS NOT NULL"), t.n).Scan(&found)
	return found, err
}

func (t tables) Forget(ctx context.Context, numbers []int64) error {
	return t.exec(ctx, "DELETE FROM {changes} WHERE index_n = $1 AND n = ANY ($2::bigint[])", t.n, numbers)
}

func (t tables) Release(ctx context.Context, ids []string) (slots []int64, err error) {
	err = t.each(ctx, func(row sqlsearch.Row) error {
		slots = append(slots, 0)
		return row.Scan(&slots[len(slots)-1])
	}, "DELETE FROM {slots} WHERE index_n = $1 AND id = ANY ($2::text[]) RETURNING slot", t.n, ids)
	return slots, err
}

func (t tables) Assign(ctx context.Context, ids []string, first int64) error {
	return t.exec(ctx, "INSERT INTO {slots} SELECT $1::bigint, id, $3::bigint + position - 1 FROM unnest($2::text[]) WITH ORDINALITY given (id, position)", t.n, ids, first)
}

func (t tables) Shed(ctx context.Context, limit int) (found bool, _ error) {
	for table, key := range map[string]string{"{pages}": "page", "{slots}": "slot", "{changes}": "n"} {
		statement := fmt.Sprintf("DELETE FROM %s WHERE index_n = $1 AND %s = ANY (ARRAY(SELECT %[2]s FROM %[1]s WHERE index_n = $1 LIMIT $2))", table, key)
		tag, err := t.tx.Exec(ctx, t.names.Replace(statement), t.n, limit)
		if err != nil {
			return false, err
		}
		found = found || tag.RowsAffected() > 0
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
	}, "SELECT page, data FROM {pages} WHERE index_n = $1 AND page = ANY ($2::bigint[])", t.n, numbers)
}

func (t tables) WritePages(ctx context.Context, pages map[int64][]byte) error {
	numbers := slices.Sorted(maps.Keys(pages))
	data := make([][]byte, len(numbers))
	for i, number := range numbers {
		data[i] = pages[number]
	}
	return t.exec(ctx, `INSERT INTO {pages} SELECT $1::bigint, * FROM unnest($2::bigint[], $3::bytea[])
		ON CONFLICT (index_n, page) DO UPDATE SET data = excluded.data`, t.n, numbers, data)
}

func (t tables) DeletePages(ctx context.Context, first, end int64) error {
	return t.exec(ctx, "DELETE FROM {pages} WHERE index_n = $1 AND page >= $2 AND page < $3", t.n, first, end)
}
