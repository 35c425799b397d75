//go:build linux

package released

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func indexes(store string) string { return "/v1.0-alpha1/search/" + store + "/indexes" }

// articles are the documents of the index "articles", by their IDs. Each must be the best hit for its queries, so that
// another way of splitting text into tokens has to find the stored documents too.
var articles = map[string]struct {
	content string
	queries []string
}{
	"english":    {`{"title": "How to get a refund", "year": 2024, "order": 12345678901234567890}`, []string{"Is there a REFUND?"}},
	"french":     {`{"title":"Crème brûlée à l'été","year":2019}`, []string{"crème", "CREME", "brulee", "cre\u0300me"}},
	"decomposed": {"{\"title\":\"Un jalapen\u0303o de Co\u0301rdoba\"}", []string{"jalapeño", "cordoba"}},
	"german":     {`{"title":"Größere Straßen","author":{"city":"Zürich"},"year":2021}`, []string{"straßen", "zurich"}},
	"turkish":    {`{"title":"İstanbul'da yağmur"}`, []string{"yağmur", "yagmur"}},
	"vietnamese": {`{"title":"Phở bò Hà Nội"}`, []string{"phở", "pho", "ha noi"}},
	"greek":      {`{"title":"Ο δρόμος της Αθήνας"}`, []string{"δρόμος", "ΔΡΟΜΟΣ"}},
	"russian":    {`{"title":"Новогодняя ёлка в Москве"}`, []string{"ёлка", "МОСКВЕ"}},
	"arabic":     {`{"title":"مكتبة القاهرة"}`, []string{"مكتبة"}},
	"hebrew":     {`{"title":"ספרייה בירושלים"}`, []string{"ספרייה"}},
	"hindi":      {`{"title":"दिल्ली का पुस्तकालय"}`, []string{"पुस्तकालय"}},
	"thai":       {`{"title":"ห้องสมุด กรุงเทพ"}`, []string{"ห้องสมุด"}},
	"chinese":    {`{"title":"上海图书馆的开放时间"}`, []string{"图书馆", "海"}},
	"japanese":   {`{"title":"東京でラーメンを食べる"}`, []string{"東京", "ラーメン"}},
	"korean":     {`{"title":"서울 도서관 안내"}`, []string{"도서관"}},
	"fullwidth":  {`{"title":"ＵＳＢ ﬁlter","tags":["cable",90210]}`, []string{"usb", "filter", "cable", "90210"}},
	"größe/1 €":  {`{"title":"Shipping costs"}`, []string{"shipping"}},
}

type document struct {
	ID       string            `json:"id"`
	Content  []byte            `json:"content"`
	Metadata map[string]string `json:"metadata"`
}

func documentOf(id, content string) document {
	return document{id, []byte(content), map[string]string{"source": id + ".md"}}
}

// allArticles is sorted, so that each recording lists the same document first.
func allArticles() (all []document) {
	for _, id := range slices.Sorted(maps.Keys(articles)) {
		all = append(all, documentOf(id, articles[id].content))
	}
	return all
}

func (s *sidecar) putDocuments(index string, documents ...document) {
	s.t.Helper()
	s.putAll(index+"/documents", object{"documents": documents})
}

// writeDocuments also replaces and deletes documents, and deletes an index.
func (s *sidecar) writeDocuments(store string) {
	index, other, deleted := indexes(store)+"/articles", indexes(store)+"/Entwürfe", indexes(store)+"/deleted"
	for _, path := range []string{deleted, other} {
		s.post(path, object{})
		s.putDocuments(path, documentOf("english", `{"title":"Xylophone refund"}`))
	}
	s.post(index, object{"metadata": object{"filterableAttributes": "year"}})
	s.putDocuments(index, documentOf("english", `{"title":"Xylophone"}`), documentOf("deleted", `{"title":"Xylophone"}`))
	s.putDocuments(index, allArticles()...)
	s.post(index+"/documents/delete", object{"ids": []string{"deleted"}})
	s.call(http.MethodDelete, deleted, "")
	s.checkQueries(index) // a query brings the inverted index up to date
}

// search returns the IDs of a query's hits, the best first.
func (s *sidecar) search(index string, query object) (ids []string) {
	s.t.Helper()
	var response struct{ Hits []struct{ Document document } }
	require.NoError(s.t, json.Unmarshal(s.post(index+"/query", object{"query": query}), &response))
	for _, hit := range response.Hits {
		ids = append(ids, hit.Document.ID)
	}
	return ids
}

// checkQueries checks the queries of all articles but some.
func (s *sidecar) checkQueries(index string, except ...string) {
	for id, article := range articles {
		if slices.Contains(except, id) {
			continue
		}
		for _, text := range article.queries {
			assert.Equal(s.t, []string{id}, s.search(index, object{"text": text, "topK": 1}), "the best hit for %q", text)
		}
	}
}

func (s *sidecar) checkAndChangeDocuments(store string) {
	t, index := s.t, indexes(store)+"/articles"
	var list struct{ Indexes []string }
	s.get(indexes(store), &list)
	assert.ElementsMatch(t, []string{"articles", "Entwürfe"}, list.Indexes)
	var info struct {
		DocumentCount int `json:",string"`
		Properties    map[string]string
	}
	s.get(index, &info)
	assert.Len(t, articles, info.DocumentCount)
	assert.Equal(t, "year", info.Properties["filterableAttributes"])
	var stored struct{ Documents []document }
	require.NoError(t, json.Unmarshal(s.post(index+"/documents/get", object{"ids": slices.Collect(maps.Keys(articles)), "includeContent": true}), &stored))
	assert.ElementsMatch(t, allArticles(), stored.Documents)

	s.checkQueries(index)
	assert.Equal(t, []string{"english"}, s.search(index, object{"text": "refunds"}))
	assert.Empty(t, s.search(index, object{"text": "xylophone"}))
	assert.Equal(t, []string{"english"}, s.search(indexes(store)+"/Entwürfe", object{"text": "xylophone"}))
	assert.Equal(t, []string{"german"}, s.search(index, object{"text": "zürich", "searchFields": []string{"author"}}))
	assert.Empty(t, s.search(index, object{"text": "zürich", "searchFields": []string{"title"}}))
	assert.Equal(t, []string{"english", "german"},
		s.search(index, object{"filter": object{"year": object{"$gt": 2020}}, "sort": []object{{"field": "year", "order": "SORT_ORDER_DESC"}}}))

	s.putDocuments(index, documentOf("french", `{"title":"Gâteau"}`), documentOf("new", `{"title":"Shipping to Zürich"}`))
	s.post(index+"/documents/delete", object{"ids": []string{"russian"}})
	s.call(http.MethodDelete, indexes(store)+"/Entwürfe", "")
}

// checkChangedDocuments checks that the changes have removed the released tokens, and that one query finds old and new documents.
func (s *sidecar) checkChangedDocuments(store string) {
	index := indexes(store) + "/articles"
	s.checkQueries(index, "french", "russian", "german", "größe/1 €")
	assert.Empty(s.t, s.search(index, object{"text": "brûlée новогодняя"}))
	assert.Equal(s.t, []string{"french"}, s.search(index, object{"text": "gateau"}))
	assert.ElementsMatch(s.t, []string{"german", "new"}, s.search(index, object{"text": "zurich"}))
	assert.ElementsMatch(s.t, []string{"größe/1 €", "new"}, s.search(index, object{"text": "shipping"}))
	s.post(indexes(store)+"/Entwürfe", object{})
	assert.Empty(s.t, s.search(indexes(store)+"/Entwürfe", object{"text": "xylophone"}))
}
