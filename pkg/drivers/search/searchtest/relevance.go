package searchtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
)

// fill creates an index with a document for each text, whose ID is that text.
func fill(t *testing.T, d search.Driver, index string, settings map[string]string, texts ...string) {
	require.NoError(t, d.CreateIndex(t.Context(), index, settings))
	var documents []search.Document
	for _, text := range texts {
		documents = append(documents, document(t, text, object{"text": text}))
	}
	put(t, d, index, documents...)
}

// relevance has short queries, each with all of its hits in their order, as they are highlighted.
func relevance(t *testing.T, d search.Driver) {
	plain := strings.NewReplacer("[", "", "]", "")
	marked := strings.NewReplacer("<em>", "[", "</em>", "]")
	for i, c := range []struct {
		language, query string
		hits, others    []string
	}{
		{"", "invoice", []string{"one [invoice]", "two [Invoices]"}, []string{"no voice"}},
		{"", "invoices", []string{"two [invoices]", "one [invoice]"}, nil},
		{"", "подписка", []string{"отмена [подписки]"}, nil},
		{"", "كتاب", []string{"قرأت [الكتاب]"}, nil},
		{"de", "Haus", []string{"in den [Häusern]"}, nil},
		{"es", "informacion", []string{"más [información]"}, nil},
		{"pl", "faktura", []string{"z [fakturami]"}, nil},
		{"tr", "ISTANBUL", []string{"[İstanbul]"}, nil},
		{"", "kuber", []string{"on [Kubernetes]"}, []string{"a tuber"}},
		{"", "card", []string{"a [card]"}, []string{"a cardigan", "a cart"}},
		{"", "johns", []string{"[John]", "[Johnson]"}, []string{"Johnny"}},
		{"", "robins", []string{"[Robin]"}, []string{"Robbins"}},
		{"", "jose", []string{"[José]"}, []string{"Joseph"}},
		{"", "car", []string{"[cars]", "red [cars]", "big red [cars]", "an old [carpet]"}, nil},
		{"de", "kinder", []string{"ein [Kind]", "im [Kindergarten]"}, nil},
		{"", "recieve", []string{"we [received] it, and [receive] more"}, nil},
		{"", "unvoice", []string{"an [invoice]"}, nil},
		{"", "subscirptoin", []string{"a [subscription]"}, nil},
		{"", "cat", nil, []string{"a car"}},
		{"", "10235", nil, []string{"order 10234", "order 102356"}},
		{"", "inv2025", nil, []string{"inv2024"}},
		{"", "max_size", []string{"set [max_size] now", "the [size] [max]"}, nil},
		{"", "wifi", []string{"free [Wi-Fi]"}, nil},
		{"", "e-mail", []string{"an [email]"}, nil},
		{"", "XJ-9000", []string{"the [XJ9000]"}, []string{"the XK8000"}},
		{"", "2024-01-02", []string{"[2024-01-02]", "[2024]-[02]-[01]"}, nil},
		{"", "iphone14", []string{"an [iPhone14] case", "[iPhone 14]"}, []string{"iPhone 15"}},
		{"", "500ml", []string{"olive oil [500 ml] bottle"}, []string{"500 g"}},
		{"", "5551234567", []string{"call +1 ([555) 123-4567] now"}, []string{"555, 123, 4567 and more"}},
		{"", "GB29NWBK60161331", []string{"to [GB29 NWBK 6016 1331] today"}, nil},
		{"", "inv20234", []string{"see https://a.example/b/[INV-2023-4]?c=d"}, nil},
		{"", "4711", []string{"it is the order [4711] of May", "A-[4711]"}, nil},
		{"", "314", nil, []string{"3.14"}},
		{"", "1.2.3", []string{"it is fixed in v[1.2.3] at last", "[3].[2].[1]"}, nil},
		{"", "C++ 🚀", []string{"[C++] [🚀]", "[C]# ok"}, nil},
		{"", "John's", []string{"[John] runs"}, []string{"it's raining"}},
		{"", "avion", []string{"dans l’[avion]"}, nil},
		{"", "lodz kobenhavn dong", []string{"[Łódź] [København] [Đồng]"}, nil},
		{"", "HAUPTSTRASSE file", []string{"[Hauptstraße] [ﬁ\u00adle]"}, nil},
		{"", "كتب احمد שלום", []string{"[كَتَبَ] [أحمد] [שָׁלוֹם]"}, nil},
		{"", "má", []string{"[má] tôi", "[ma] tôi"}, nil},
		{"", "会社", []string{"私たちの[会社]です"}, []string{"社会の問題"}},
		{"", "データベース", nil, []string{"バスとワードとスパ"}},
		{"", "コピー", []string{"書類の[コピー]を三部とって、来週の会議の前に配ってください", "[ピー]マンとコーン"}, []string{"青い空", "赤い花"}},
		{"", "猫", []string{"我的[猫]很好"}, []string{"我的狗"}},
		{"", "회사", []string{"우리 [회사]는"}, []string{"사회"}},
		{"", "คืนเงิน", []string{"ลูกค้าขอ[คืนเงิน]ได้"}, []string{"สวัสดี"}},
		{"", "what are refunds", []string{"[refunds] take days", "[what] [are] you"}, nil},
	} {
		index, texts := fmt.Sprint("relevance", i), c.others
		for j := range c.hits { // the best is written last, so that a tie would not pass
			texts = append(texts, plain.Replace(c.hits[len(c.hits)-1-j]))
		}
		fill(t, d, index, map[string]string{"language": c.language}, texts...)
		page, err := d.Search(t.Context(), index, search.Query{Text: c.query, Limit: 10, HighlightFields: [][]string{{"text"}}})
		require.NoError(t, err)
		var hits []string
		for _, hit := range page.Hits {
			hits = append(hits, marked.Replace(hit.Highlights["text"]))
		}
		assert.Equal(t, c.hits, hits, c.query)
	}
}

func fields(t *testing.T, d search.Driver) {
	const index = "fields"
	ctx, filler := t.Context(), strings.Repeat(" and so on", 20)
	for _, bad := range []map[string]string{{"language": "english"}, {"searchableAttributes": "a..b"}} {
		require.Equal(t, codes.InvalidArgument, status.Code(d.CreateIndex(ctx, index, bad)), bad)
	}
	require.NoError(t, d.CreateIndex(ctx, index, map[string]string{"searchableAttributes": "title, body,by.name"}))
	put(t, d, index,
		document(t, "body", object{"tenant": "red", "title": "Shipping", "body": "refund" + filler[10:], "secret": "zebra"}),
		document(t, "title", object{"tenant": "red", "title": "Refund", "body": "shipping" + filler}),
		document(t, "by", object{"tenant": "blue", "by": object{"name": "zebras", "city": "refund"}, "body": "shipment"}),
	)
	require.Equal(t, []string{"title", "body"}, find(t, d, index, search.Query{Text: "refund"}))
	require.Equal(t, []string{"by"}, find(t, d, index, search.Query{Text: "zebra"}))
	require.Empty(t, find(t, d, index, search.Query{Text: "refund", SearchFields: [][]string{{"by"}}}))
	_, err := d.Search(ctx, index, search.Query{Text: "zebra", SearchFields: [][]string{{"secret"}}, Limit: 1})
	require.ErrorContains(t, err, "searchableAttributes")

	blue, err := filter.Parse(object{"tenant": "blue"})
	require.NoError(t, err)
	put(t, d, index, document(t, "other", object{"tenant": "red", "title": "ship"}), document(t, "price", object{"tenant": "blue", "title": "price"}))
	require.ElementsMatch(t, []string{"by", "price"}, find(t, d, index, search.Query{Text: "ship price", Filter: blue}), "another tenant's word does not hide a prefix")

	var shorter string
	for i := range 100 {
		shorter += fmt.Sprintf("ship%c%c ", 'a'+i/10, 'a'+i%10)
	}
	put(t, d, index, document(t, "shorter", object{"tenant": "red", "title": shorter}))
	notRed, err := filter.Parse(object{"tenant": object{"$ne": "red"}})
	require.NoError(t, err)
	require.Equal(t, []string{"by"}, find(t, d, index, search.Query{Text: "ship", Filter: notRed}), "nor do its many completions")
}
