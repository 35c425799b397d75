package main

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	searchTitle     = "text search"
	searchDocuments = 100_000
	// searchGoal limits the time of a query, as a multiple of the same query in SQLite.
	searchGoal = 1.5
)

// measureSearch adds the rows about text queries to the report. The baseline is an ordinary FTS5 table with the same
// texts, which this process queries with the same SQLite. The two take turns.
func (b *bench) measureSearch(ctx context.Context, r *report) error {
	if !b.only.MatchString(searchTitle) {
		return nil
	}
	fmt.Fprintln(b.progress, searchTitle)
	resources, err := b.component("texts", "search.sqlite", map[string]string{"connectionString": filepath.Join(b.home, "search.db"), "timeout": "1m"})
	if err != nil {
		return err
	}
	sidecar, _, err := b.sidecar(ctx, "search", "--resources-path", resources)
	if err != nil {
		return err
	}
	defer sidecar.stop()
	plain, err := sql.Open("sqlite", filepath.Join(b.home, "plain-search.db")+"?_pragma=journal_mode(WAL)")
	if err != nil {
		return err
	}
	defer plain.Close()
	s := &searchers{plain: plain, url: "http://" + sidecar.addr + "/v1.0-alpha1/search/texts/indexes/texts"}
	if err := s.fill(ctx); err != nil {
		return sidecar.failed("index the documents", err)
	}
	for _, text := range []string{"w20 w300", "w100", "w1000", "w10000"} {
		const rounds = 101
		query := strings.ReplaceAll(text, " ", " OR ")
		var matches int
		if err := plain.QueryRowContext(ctx, "SELECT count(*) FROM texts(?)", query).Scan(&matches); err != nil {
			return err
		}
		var took [2][]time.Duration
		for range rounds {
			for i, find := range []func() (int, error){
				func() (int, error) { return s.inSQLite(ctx, query) }, func() (int, error) { return s.inSidecar(ctx, text) },
			} {
				began := time.Now()
				hits, err := find()
				if err == nil && hits != 10 {
					err = fmt.Errorf("%d hits, and not 10", hits)
				}
				if err != nil {
					return sidecar.failed("search for "+text, err)
				}
				took[i] = append(took[i], time.Since(began))
			}
		}
		slices.Sort(took[0])
		slices.Sort(took[1])
		baseline, median := took[0][rounds/2], took[1][rounds/2]
		ratio := float64(median) / float64(baseline)
		r.workflows = append(r.workflows, []string{
			fmt.Sprintf("%s: the best 10 of %d matches among %d documents", searchTitle, matches, searchDocuments),
			fmt.Sprintf("%.2f ms, %.2f × SQLite's %.2f ms", millis(median), ratio, millis(baseline)),
			fmt.Sprintf("≤ %g: %s", searchGoal, met(ratio <= searchGoal)),
		})
	}
	return nil
}

// searchers are the two ways to the same documents.
type searchers struct {
	plain  *sql.DB
	client http.Client
	url    string // of the index
}

// fill adds documents of 30 words, whose frequencies follow Zipf's law as in a natural language.
func (s *searchers) fill(ctx context.Context) error {
	const batch, words, vocabulary = 2000, 30, 50_000
	if _, err := s.plain.ExecContext(ctx, "CREATE VIRTUAL TABLE texts USING fts5(text)"); err != nil {
		return err
	}
	if err := s.post(ctx, "", struct{}{}, new(struct{})); err != nil {
		return err
	}
	zipf := rand.NewZipf(rand.New(rand.NewPCG(1, 2)), 1.01, 1, vocabulary)
	for first := 0; first < searchDocuments; first += batch {
		var texts []string
		var documents []map[string]any
		for i := range batch {
			var text []byte
			for range words {
				text = fmt.Appendf(text, "w%d ", zipf.Uint64())
			}
			texts = append(texts, string(text))
			documents = append(documents, map[string]any{"id": fmt.Sprint(first + i), "content": fmt.Appendf(nil, `{"text": %q}`, text)})
		}
		list, err := json.Marshal(texts)
		if err != nil {
			return err
		}
		if _, err := s.plain.ExecContext(ctx, "INSERT INTO texts SELECT value FROM json_each(?)", string(list)); err != nil {
			return err
		}
		if err := s.post(ctx, "/documents", map[string]any{"documents": documents}, new(struct{})); err != nil {
			return err
		}
	}
	return nil
}

// inSQLite ranks as the driver does. The usual ORDER BY rank is slower, because it sorts all matches.
func (s *searchers) inSQLite(ctx context.Context, query string) (hits int, err error) {
	rows, err := s.plain.QueryContext(ctx, `SELECT hit, text, score FROM (SELECT rowid AS hit, bm25(texts) AS score FROM texts(?) ORDER BY score LIMIT 10)
		CROSS JOIN texts ON texts.rowid = hit ORDER BY score`, query)
	if err != nil {
		return 0, err
	}
	defer rows.Close()
	for ; rows.Next(); hits++ {
		if err := rows.Scan(new(int), new(string), new(float64)); err != nil {
			return 0, err
		}
	}
	return hits, rows.Err()
}

func (s *searchers) inSidecar(ctx context.Context, text string) (hits int, err error) {
	var page struct{ Hits []json.RawMessage }
	err = s.post(ctx, "/query", map[string]any{"query": map[string]any{"text": text, "topK": 10, "includeContent": true}}, &page)
	return len(page.Hits), err
}

func (s *searchers) post(ctx context.Context, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.url+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	response, err := s.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if body, err = io.ReadAll(response.Body); err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, body)
	}
	return json.Unmarshal(body, out)
}
