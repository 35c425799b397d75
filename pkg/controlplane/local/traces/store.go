// Package traces keeps the traces of the apps on a developer's machine, or of a project in a cluster. Apps and sidecars
// send them in the formats of Zipkin and OpenTelemetry. Zipkin's API returns them.
package traces

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"modernc.org/sqlite"

	"github.com/hyperdapr/dapr/pkg/system/disk"
	"github.com/hyperdapr/dapr/pkg/system/fileguard"
	"github.com/hyperdapr/dapr/pkg/system/sqliteguard"
	"github.com/hyperdapr/dapr/pkg/telemetry/genai"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

const (
	// maxAge is how long a span is kept.
	maxAge = 24 * time.Hour
	// maxSpans and maxBytes limit what is kept. Above them, the oldest spans are deleted.
	maxSpans = 200_000
	maxBytes = 256 << 20
	// maxTag is the size limit of a name and of the value of a tag, and maxTags of their number.
	// The rest is cut off. Tags with the messages of model calls have a higher limit.
	maxTag, maxTags = 1 << 10, 100
	// maxContentRead limits the messages of model calls in one response, in bytes. Earlier spans come without theirs.
	maxContentRead = 16 << 20
	// cleanEvery is the number of new spans after which old ones are deleted. Each spanSize bytes count as one more.
	cleanEvery, spanSize = 5_000, 4 << 10
)

// The table has row IDs, so that new spans are appended and the oldest ones share their pages. In files of earlier
// releases, the table is WITHOUT ROWID, so no statement may name the row ID.
//
// Pages of 16 KiB save system calls and page splits, which BenchmarkReceive shows. The setting must precede the journal
// mode, and an existing file keeps its page size.
const schema = `
PRAGMA page_size = 16384;
PRAGMA journal_mode = WAL;
CREATE TABLE IF NOT EXISTS spans (
	trace TEXT, id TEXT, parent TEXT, service TEXT, name TEXT, start INTEGER, duration INTEGER, failed INTEGER, json TEXT,
	PRIMARY KEY (trace, id, service)
);
CREATE INDEX IF NOT EXISTS by_start ON spans (start);`

// Store keeps spans in a file. It is safe for concurrent use.
type Store struct {
	db    *sql.DB
	guard *sqliteguard.Guard
	dir   string

	mu    sync.Mutex
	added int // since old spans were deleted
}

// Open opens the store in a directory, which it creates.
func Open(dir string) (*Store, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	db, err := sql.Open("sqlite", filepath.Join(dir, "spans.db")+"?_pragma=synchronous(NORMAL)")
	if err != nil {
		return nil, err
	}
	// The guard keeps one connection. One more is enough: SQLite has one writer, and a query takes milliseconds.
	db.SetMaxOpenConns(2)
	s := &Store{db: db, dir: dir, added: cleanEvery}
	if _, err = db.Exec(schema); err == nil {
		s.guard, err = sqliteguard.Start(context.Background(), db, fileguard.RestartLocalService(), func(error) {})
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open the traces in %s: %w", dir, err), db.Close())
	}
	return s, nil
}

// Close closes the file.
func (s *Store) Close() error {
	s.guard.Close()
	return s.db.Close()
}

// CheckFiles returns an error if the file was deleted or replaced. The store is then unusable.
func (s *Store) CheckFiles() error { return s.guard.Check() }

// Add keeps spans. A span that is there already is replaced.
func (s *Store) Add(ctx context.Context, spans []zipkin.Span) error {
	if err := s.guard.Check(); err != nil {
		return err
	}
	err := s.add(ctx, spans)
	if _, ok := errors.AsType[*sqlite.Error](err); ok {
		return disk.Explain(s.dir, err)
	}
	return err
}

func (s *Store) add(ctx context.Context, spans []zipkin.Span) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback() //nolint:errcheck // it does nothing after Commit
	insert, err := tx.PrepareContext(ctx, "INSERT OR REPLACE INTO spans VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)")
	if err != nil {
		return err
	}
	defer insert.Close()
	// A context that can end would cost a goroutine for each span. The transaction still ends with ctx.
	uninterrupted := context.WithoutCancel(ctx)
	added := 0
	for i := range spans {
		span := &spans[i]
		if err := normalize(span); err != nil {
			return err
		}
		text, err := json.Marshal(span)
		if err != nil {
			return err
		}
		added += 1 + len(text)/spanSize
		_, failed := span.Tags[zipkin.ErrorTag]
		if _, err := insert.ExecContext(uninterrupted,
			span.TraceID, span.ID, span.ParentID, span.Service(), span.Name, span.Timestamp, span.Duration, failed, string(text)); err != nil {
			return err
		}
	}
	if err := tx.Commit(); err != nil {
		return err
	}
	return s.clean(ctx, added)
}

// InvalidSpanError says what is wrong with a span.
type InvalidSpanError struct{ Field, Value string }

// Error implements error.
func (e *InvalidSpanError) Error() string {
	return fmt.Sprintf("%s is %.50q: use up to 32 hexadecimal digits", e.Field, e.Value)
}

// normalize checks the ids and cuts off what is too long.
func normalize(s *zipkin.Span) error {
	for _, id := range []struct {
		field string
		value *string
	}{{"traceId", &s.TraceID}, {"id", &s.ID}, {"parentId", &s.ParentID}} {
		*id.value = strings.ToLower(*id.value)
		if len(*id.value) > 32 || strings.Trim(*id.value, "0123456789abcdef") != "" || *id.value == "" && id.field != "parentId" {
			return &InvalidSpanError{id.field, *id.value}
		}
	}
	if s.Timestamp <= 0 { // it is optional
		s.Timestamp = time.Now().UnixMicro()
	}
	s.Name = printable.Head(s.Name, maxTag)
	if s.LocalEndpoint != nil {
		s.LocalEndpoint.ServiceName = printable.Head(s.LocalEndpoint.ServiceName, maxTag)
	}
	s.Annotations = s.Annotations[:min(len(s.Annotations), maxTags)]
	for i := range s.Annotations {
		s.Annotations[i].Value = printable.Head(s.Annotations[i].Value, maxTag)
	}
	for name, value := range s.Tags {
		isSurplus := len(s.Tags) > maxTags && name != zipkin.ErrorTag && name != zipkin.NamespaceTag
		if isSurplus || len(name) > maxTag {
			delete(s.Tags, name)
			continue
		}
		if genai.IsContent(name) {
			s.Tags[name] = printable.Head(value, genai.MaxContent)
		} else {
			s.Tags[name] = printable.Head(value, maxTag)
		}
	}
	return nil
}

// clean deletes old spans, after many new ones.
func (s *Store) clean(ctx context.Context, added int) error {
	s.mu.Lock()
	s.added += added
	due := s.added >= cleanEvery
	if due {
		s.added = 0
	}
	s.mu.Unlock()
	if !due {
		return nil
	}
	var count, bytes int64
	row := s.db.QueryRowContext(ctx, "SELECT (SELECT count(*) FROM spans), (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size")
	if err := row.Scan(&count, &bytes); err != nil {
		return err
	}
	surplus := count - maxSpans
	if bytes > maxBytes {
		surplus = max(surplus, count/4)
	}
	end := time.Now().Add(-maxAge).UnixMicro()
	if surplus > 0 {
		var start int64
		if err := s.db.QueryRowContext(ctx, "SELECT start FROM spans ORDER BY start LIMIT 1 OFFSET ?", surplus).Scan(&start); err != nil {
			return err
		}
		end = max(end, start)
	}
	_, err := s.db.ExecContext(ctx, "DELETE FROM spans WHERE start < ?", end)
	return err
}

// Query selects traces. The zero value selects all.
type Query struct {
	// Namespace leaves out the traces that only sidecars of other namespaces have taken part in. Empty matches all.
	Namespace string
	// Service and Name select traces by a span's service and name. Empty matches all.
	Service, Name string
	// Failed selects traces with an error.
	Failed bool
	// Longer selects traces with a span that took at least this time.
	Longer time.Duration
	// Since and Until limit when a span began. The zero value is no limit.
	Since, Until time.Time
	// Limit is the largest number of traces.
	Limit int
}

// namespaceOfSpan is the SQL for the namespace of a row. It is NULL for an app's own spans, and for those of earlier releases.
const namespaceOfSpan = `json ->> '$.tags."` + zipkin.NamespaceTag + `"'`

// Traces returns the spans of the newest traces that match, the newest trace first.
func (s *Store) Traces(ctx context.Context, q Query) ([][]zipkin.Span, error) {
	until := q.Until
	if until.IsZero() {
		until = time.Now().Add(maxAge) // clocks differ
	}
	// The inner LIMIT keeps the two queries apart, so that SQLite parses the JSON of spans only until it has enough traces.
	ids, err := column[string](ctx, s, `SELECT trace FROM (SELECT trace FROM spans
			WHERE start >= ? AND start <= ? AND (? = '' OR service = ? COLLATE NOCASE) AND (? = '' OR name = ? COLLATE NOCASE) AND duration >= ? AND failed >= ?
			GROUP BY trace ORDER BY min(start) DESC LIMIT -1) AS found
		WHERE ? = '' OR (SELECT max(`+namespaceOfSpan+` = ?) FROM spans WHERE trace = found.trace) IS NOT 0 LIMIT ?`,
		max(q.Since.UnixMicro(), 0), until.UnixMicro(), q.Service, q.Service, q.Name, q.Name, q.Longer.Microseconds(), q.Failed,
		q.Namespace, q.Namespace, q.Limit)
	if err != nil {
		return nil, err
	}
	traces := make([][]zipkin.Span, 0, len(ids))
	room := maxContentRead
	for _, id := range ids {
		spans, err := s.trace(ctx, id, &room)
		if err != nil {
			return nil, err
		}
		traces = append(traces, spans)
	}
	return traces, nil
}

// Trace returns the spans of the trace with the ID, or with an ID that begins with it. The spans
// are in the order in which they began.
func (s *Store) Trace(ctx context.Context, id string) ([]zipkin.Span, error) {
	return s.trace(ctx, id, new(maxContentRead))
}

// trace takes the size of the messages that it returns from room.
func (s *Store) trace(ctx context.Context, id string, room *int) ([]zipkin.Span, error) {
	texts, err := column[string](ctx, s, `SELECT json FROM spans
		WHERE trace = (SELECT trace FROM spans WHERE trace >= ? AND trace < ? ORDER BY trace LIMIT 1) ORDER BY start`, id, id+"g")
	if err != nil {
		return nil, err
	}
	spans := make([]zipkin.Span, len(texts))
	for i, text := range slices.Backward(texts) {
		if err := json.Unmarshal([]byte(text), &spans[i]); err != nil {
			return nil, err
		}
		switch tags := spans[i].Tags; {
		case !genai.HasContent(tags):
		case *room > 0:
			*room -= len(text)
		default:
			maps.DeleteFunc(tags, func(name, _ string) bool { return genai.IsContent(name) })
			tags[genai.OmittedContent] = "true"
		}
	}
	return spans, nil
}

// Services returns the names of the apps that have spans of a namespace, or spans without one. "" stands for all namespaces.
func (s *Store) Services(ctx context.Context, namespace string) ([]string, error) {
	return column[string](ctx, s, `SELECT DISTINCT service FROM spans
		WHERE service != '' AND (?1 = '' OR coalesce(`+namespaceOfSpan+`, ?1) = ?1) ORDER BY service`, namespace)
}

// Names returns the names of an app's spans.
func (s *Store) Names(ctx context.Context, service string) ([]string, error) {
	return column[string](ctx, s, "SELECT DISTINCT name FROM spans WHERE service = ? COLLATE NOCASE ORDER BY name LIMIT 1000", service)
}

// column returns the only column of the rows.
func column[T any](ctx context.Context, s *Store, query string, args ...any) ([]T, error) {
	rows, err := s.db.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, s.guard.Explain(err)
	}
	defer rows.Close()
	all := []T{}
	for rows.Next() {
		var value T
		if err := rows.Scan(&value); err != nil {
			return nil, err
		}
		all = append(all, value)
	}
	return all, rows.Err()
}

// Link says how often one app has called another.
type Link struct {
	Parent string `json:"parent"`
	Child  string `json:"child"`
	Calls  int    `json:"callCount"`
	Errors int    `json:"errorCount,omitempty"`
}

// Links returns which apps have called which.
func (s *Store) Links(ctx context.Context, since, until time.Time) ([]Link, error) {
	rows, err := s.db.QueryContext(ctx, `SELECT p.service, c.service, count(*), sum(c.failed)
		FROM spans c JOIN spans p ON p.trace = c.trace AND p.id = c.parent AND p.service != c.service
		WHERE c.start >= ? AND c.start <= ? GROUP BY 1, 2 ORDER BY 1, 2`, since.UnixMicro(), until.UnixMicro())
	if err != nil {
		return nil, s.guard.Explain(err)
	}
	defer rows.Close()
	all := []Link{}
	for rows.Next() {
		var l Link
		if err := rows.Scan(&l.Parent, &l.Child, &l.Calls, &l.Errors); err != nil {
			return nil, err
		}
		all = append(all, l)
	}
	return all, rows.Err()
}
