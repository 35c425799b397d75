package main

import (
	"bytes"
	"context"
	"database/sql"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

var documentCount = flag.Int("documents", 100_000, "the number of documents in BenchmarkSearch, at least 10,000")

const (
	documentWords, questionWords = 300, 14
	searchTenants                = 1000
)

// BenchmarkSearch asks a sidecar over HTTP for the best 10 documents, in turns with Tantivy. That also says which ones
// are right. FTS5 shows what the sidecar's own inverted index gains over SQLite's.
func BenchmarkSearch(b *testing.B) {
	require.GreaterOrEqual(b, *documentCount, 10*searchTenants, "-documents")
	texts, questions := zipfTexts(*documentCount)
	file := filepath.Join(b.TempDir(), "texts")
	require.NoError(b, os.WriteFile(file, []byte(strings.Join(texts, "\n")), 0o600))
	tantivy := startPython(b, "search.py", file)
	tantivy(b, questions[0]) // it responds once it has indexed the texts

	measure := func(b *testing.B, c searchClient, goal int) {
		b.Helper()
		c.call(b, http.MethodPost, "", nil, nil)
		began := time.Now()
		for first := 0; first < len(texts); first += 500 {
			c.put(b, texts, first, min(first+500, len(texts)))
		}
		filled := time.Since(began)
		var ours, filtered, theirs, writes []time.Duration
		var shared float64
		for n := 0; b.Loop(); n++ {
			baseline, want := tantivy(b, questions[n%len(questions)])
			took, got := c.best(b, questions[n%len(questions)], nil)
			// The same question would find its pages in the caches.
			ofTenant, _ := c.best(b, questions[(n+len(questions)/2)%len(questions)], map[string]any{"tenant": n % searchTenants})
			ours = append(ours, took)
			filtered = append(filtered, ofTenant)
			theirs = append(theirs, baseline)
			shared += float64(len(slices.DeleteFunc(got, func(id string) bool { return !slices.Contains(want, id) })))
		}
		for n := range 100 {
			began := time.Now()
			c.put(b, texts, n*searchTenants/10, n*searchTenants/10+1)
			writes = append(writes, time.Since(began))
		}
		began = time.Now()
		c.call(b, http.MethodDelete, "", nil, nil)
		b.ReportMetric(millis(time.Since(began)), "ms-delete-index")
		b.ReportMetric(0, "ns/op")
		b.ReportMetric(medianMillis(ours), "ms")
		b.ReportMetric(medianMillis(theirs), "ms-tantivy")
		b.ReportMetric(medianMillis(ours)/medianMillis(theirs), fmt.Sprintf("times(goal:%d)", goal))
		b.ReportMetric(medianMillis(filtered)/medianMillis(ours), "filtered/unfiltered(goal:1)")
		b.ReportMetric(shared/float64(10*len(ours)), "same-hits")
		b.ReportMetric(float64(len(texts))/filled.Seconds(), "indexed/s")
		b.ReportMetric(medianMillis(writes), "ms-replace-one")
	}
	b.Run("sqlite", func(b *testing.B) {
		withSearchStore(b, "search.sqlite", filepath.Join(b.TempDir(), "search.db"), func(c searchClient) { measure(b, c, 5) })
	})
	b.Run("postgresql", func(b *testing.B) {
		withSearchStore(b, "search.postgresql", servers.Postgres(b), func(c searchClient) { measure(b, c, 10) })
	})
	b.Run("fts5", func(b *testing.B) {
		find := fillFTS5(b, texts)
		var times []time.Duration
		for n := 0; b.Loop(); n++ {
			if n < 21 { // each takes long
				times = append(times, find(questions[n]))
			}
		}
		b.ReportMetric(0, "ns/op")
		b.ReportMetric(medianMillis(times), "ms")
	})
}

// zipfTexts returns texts whose words follow Zipf's law, so that the most common is in nearly every one, as "the" is. A
// question has words of one text.
func zipfTexts(count int) (texts, questions []string) {
	random := rand.New(rand.NewPCG(1, 2))
	vocabulary := make([]string, 200_000)
	for rank := range vocabulary {
		for rest := rank; rest > 0 || rank == 0 && vocabulary[0] == ""; rest /= 40 {
			vocabulary[rank] += string("bdfkmnpt"[rest%8]) + string("aiouz"[rest/8%5])
		}
	}
	zipf := rand.NewZipf(random, 1.1, 2, uint64(len(vocabulary)-1))
	words := make([]string, documentWords)
	for n := range count {
		for i := range words {
			words[i] = vocabulary[zipf.Uint64()]
		}
		texts = append(texts, strings.Join(words, " "))
		if n%(count/200) == 0 {
			questions = append(questions, strings.Join(words[:questionWords], " "))
		}
	}
	return texts, questions
}

func fillFTS5(b *testing.B, texts []string) func(question string) time.Duration {
	b.Helper()
	db, err := sql.Open("sqlite", filepath.Join(b.TempDir(), "fts5.db"))
	require.NoError(b, err)
	b.Cleanup(func() { _ = db.Close() })
	_, err = db.ExecContext(b.Context(), "CREATE VIRTUAL TABLE texts USING fts5(text, content = '')")
	require.NoError(b, err)
	for batch := range slices.Chunk(texts, 5000) {
		list, err := json.Marshal(batch)
		require.NoError(b, err)
		_, err = db.ExecContext(b.Context(), "INSERT INTO texts SELECT value FROM json_each(?)", string(list))
		require.NoError(b, err)
	}
	return func(question string) time.Duration {
		start, hits := time.Now(), 0
		const query = "SELECT count(*) FROM (SELECT bm25(texts) AS score FROM texts(?) ORDER BY score LIMIT 10)"
		require.NoError(b, db.QueryRowContext(b.Context(), query, strings.ReplaceAll(question, " ", " OR ")).Scan(&hits))
		require.Equal(b, 10, hits)
		return time.Since(start)
	}
}

type searchClient struct{ url string } // of the index

func withSearchStore(b *testing.B, typ, connectionString string, measure func(searchClient)) {
	b.Helper()
	program := map[bool]string{true: "daprd", false: "daprd-all"}[typ == "search.sqlite"]
	require.NoError(b, within(b.Context(), options{daprd: "../../bin/" + program}, io.Discard, func(ctx context.Context, run *bench) error {
		dir, err := run.component("texts", typ, map[string]string{"connectionString": connectionString, "timeout": "10m"})
		require.NoError(b, err)
		sidecar, _, err := run.sidecar(ctx, "shop", "--resources-path", dir)
		require.NoError(b, err)
		defer sidecar.stop()
		measure(searchClient{"http://" + sidecar.addr + "/v1.0-alpha1/search/texts/indexes/texts"})
		return nil
	}))
}

func (c searchClient) put(b *testing.B, texts []string, first, end int) {
	b.Helper()
	var documents []map[string]any
	for n := first; n < end; n++ {
		content := fmt.Appendf(nil, `{"tenant": %d, "text": %q}`, n%searchTenants, texts[n])
		documents = append(documents, map[string]any{"id": strconv.Itoa(n), "content": content})
	}
	var response struct{ FailedItems []any }
	c.call(b, http.MethodPost, "/documents", map[string]any{"documents": documents}, &response)
	require.Empty(b, response.FailedItems)
}

func (c searchClient) best(b *testing.B, question string, filter map[string]any) (took time.Duration, ids []string) {
	b.Helper()
	start := time.Now()
	var page struct {
		Hits []struct{ Document struct{ ID string } }
	}
	c.call(b, http.MethodPost, "/query", map[string]any{"query": map[string]any{"text": question, "filter": filter, "topK": 10, "includeContent": true}}, &page)
	took = time.Since(start)
	for _, hit := range page.Hits {
		ids = append(ids, hit.Document.ID)
	}
	require.NotEmpty(b, ids)
	return took, ids
}

func (c searchClient) call(b *testing.B, method, path string, in map[string]any, out any) {
	b.Helper()
	var body []byte
	var err error
	if in != nil {
		body, err = json.Marshal(in)
		require.NoError(b, err)
	}
	request, err := http.NewRequestWithContext(b.Context(), method, c.url+path, bytes.NewReader(body))
	require.NoError(b, err)
	response, err := http.DefaultClient.Do(request)
	require.NoError(b, err)
	defer response.Body.Close()
	body, err = io.ReadAll(response.Body)
	require.NoError(b, err)
	require.Less(b, response.StatusCode, http.StatusMultipleChoices, "%s", body)
	if out != nil {
		require.NoError(b, json.Unmarshal(body, out))
	}
}
