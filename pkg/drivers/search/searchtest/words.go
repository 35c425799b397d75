package searchtest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// RunOwn tests what our own engines promise beyond Run: any name, any field, and the ranking of several words.
func RunOwn(t *testing.T, d search.Driver) {
	const index, odd = `x"; DROP TABLE 'é' --`, `k"'\ [0]`
	ctx := t.Context()
	t.Run("relevance", func(t *testing.T) { relevance(t, d) })
	t.Run("codes", func(t *testing.T) { exactCodes(t, d) })
	t.Run("long numbers", func(t *testing.T) { longNumbers(t, d) })
	t.Run("prefixes", func(t *testing.T) { prefixes(t, d) })
	t.Run("typing", func(t *testing.T) { typing(t, d) })
	t.Run("fields", func(t *testing.T) { fields(t, d) })
	t.Run("filters", func(t *testing.T) { filters(t, d) })

	given := maps.Clone(settings)
	given["forAnotherEngine"] = "ignored"
	require.NoError(t, d.CreateIndex(ctx, index, given))
	info, err := d.GetIndex(ctx, index)
	require.NoError(t, err)
	require.Equal(t, settings, info.Properties)
	put(t, d, index,
		document(t, odd, object{"text": "refund policy for shoes", odd: "b"}),
		document(t, "common", object{"text": "what is the way", odd: 10.0}),
		document(t, "nested", object{"text": "what is the time", "by": []any{object{"city": "東京都", "zip": 1234567890.0}}, odd: "B"}),
		document(t, "low", object{"text": "what is the price", odd: 9.0}),
		document(t, "none", object{"text": "what is the " + strings.Repeat("long", 2000), odd: nil}),
	)
	ranked := find(t, d, index, search.Query{Text: "What is the refund policy?"})
	require.Len(t, ranked, 5)
	require.Equal(t, odd, ranked[0], "rare words count more")
	require.Equal(t, []string{"none"}, find(t, d, index, search.Query{Text: strings.Repeat("long", 500)}))
	require.Equal(t, []string{"nested"}, find(t, d, index, search.Query{Text: "東京", SearchFields: [][]string{{"by"}}}))
	require.Equal(t, []string{"nested"}, find(t, d, index, search.Query{Text: "1234567890"}))
	require.ElementsMatch(t, []string{odd, "nested"}, find(t, d, index, search.Query{Text: "b what", SearchFields: [][]string{{odd}}}))
	require.Empty(t, find(t, d, index, search.Query{Text: `"*"`}))
	require.Equal(t, []string{"low", "common", "nested", odd, "none"}, find(t, d, index, search.Query{Sort: []search.Sort{{Path: []string{odd}}}}))
	require.Equal(t, []string{"common", "low", odd, "nested", "none"}, find(t, d, index, search.Query{Sort: []search.Sort{{Path: []string{odd}, Descending: true}}}))

	many := make([]search.Document, 1100)
	var text string
	for i := range many {
		many[i] = document(t, fmt.Sprint(i), object{"text": "many"})
		text += fmt.Sprint(i, " ")
	}
	put(t, d, index, many...)
	page, err := d.Search(ctx, index, search.Query{Text: "many", Limit: 1})
	require.NoError(t, err)
	require.Equal(t, proto119.TotalHitsRelation_TOTAL_HITS_RELATION_EXACT, page.Relation)
	require.EqualValues(t, 1100, page.Total)
	widest := search.Query{Text: text[:4000] + " refund", SearchFields: [][]string{{"text"}}}
	for i := range 15 {
		widest.SearchFields = append(widest.SearchFields, []string{fmt.Sprint("field", i)})
	}
	require.Equal(t, []string{odd}, find(t, d, index, widest), "the most words in the most fields")
	_, err = d.Search(ctx, index, search.Query{Native: object{}, Limit: 1})
	require.Equal(t, codes.InvalidArgument, status.Code(err))
}

// typing checks that a prefix finds its word unless the query can find that prefix itself as a word.
func typing(t *testing.T, d search.Driver) {
	const index = "typing"
	words := []string{"john", "johnson", "robin", "robinson", "wash", "washington", "new", "newsletter", "иван", "иванович"}
	fill(t, d, index, nil, words...)
	for _, word := range words {
		letters := []rune(word)
		for n := 2; n < len(letters); n++ {
			if prefix := string(letters[:n]); !slices.Contains(words, prefix) {
				require.Contains(t, find(t, d, index, search.Query{Text: prefix}), word, prefix)
			}
		}
	}
	require.Contains(t, find(t, d, index, search.Query{Text: "the last letter from johns"}), "johnson")

	put(t, d, index, document(t, "other", object{"tenant": "red", "place": "St Johns"}))
	require.ElementsMatch(t, []string{"john", "other"}, find(t, d, index, search.Query{Text: "johns"}))
	notRed, err := filter.Parse(object{"tenant": object{"$ne": "red"}})
	require.NoError(t, err)
	both := []string{"john", "johnson"}
	require.Equal(t, both, find(t, d, index, search.Query{Text: "johns", Filter: notRed}), "only another tenant has the word")
	require.Equal(t, both, find(t, d, index, search.Query{Text: "johns", SearchFields: [][]string{{"text"}}}), "only another field has it")
	put(t, d, index, document(t, "other", object{}))
	require.Equal(t, both, find(t, d, index, search.Query{Text: "johns"}), "only a replaced document had it")
}

func prefixes(t *testing.T, d search.Driver) {
	const index = "prefixes"
	var names []string
	for i := range 1100 {
		names = append(names, fmt.Sprintf("m%c%c%c%cov", 'a'+i/1050, 'a'+i/100, 'a'+i/10%10, 'a'+i%10))
	}
	fill(t, d, index, nil, names...)
	for text, want := range map[string]string{
		"mab": "100 EXACT", "ma": "1024 LOWER_BOUND", "m": "0 LOWER_BOUND", "mz": "0 EXACT",
		"za zb zc zd ze zf zg zh zi zj zk zl zm zn zo zp mab": "0 LOWER_BOUND",
	} {
		page, err := d.Search(t.Context(), index, search.Query{Text: text, Limit: 1})
		require.NoError(t, err)
		require.Equal(t, want, fmt.Sprint(page.Total, " ", strings.TrimPrefix(page.Relation.String(), "TOTAL_HITS_RELATION_")), text)
	}
}
