package searchtest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/search"
)

// codePatterns have few alternatives, so that the codes of a kind share their parts, contain each other, or differ only
// in their separators.
var codePatterns = map[string]string{
	"invoices":  "INV{-|/|_| |}{2023|2024}{-|/|.}{1|2|4|12|4-1}",
	"addresses": "{ann|berg|jo.ann}{.|-|_}{berg|ann|li}{|+shop}@{acme|berg}.example{|.org}",
	"URLs":      "https://{|www.}acme.example/{|a-very-long-path-of-more-than-sixty-four-bytes/in-which-all-are-equal/}{docs|api}/{docs|api|v2}{|/7|?page=7}",
	"IPs":       "10.{1|11|0}.{1|11|10}.{1|11|0}{|:80}",
	"phones":    "{+1 |}{(555) |555-|555 }{123|321|555}{-| }{4567|1234}",
	"versions":  "{|v}{1|2|12}.{1|2|12}.{1|2}{|-rc.1|.1}",
}

// exactCodes checks that a code finds its own document first, however long that is, and also with other separators.
func exactCodes(t *testing.T, d search.Driver) {
	alternatives, separators := regexp.MustCompile(`\{.*?\}`), regexp.MustCompile(`[\W_]+`)
	for index, pattern := range codePatterns {
		r := rand.New(rand.NewPCG(7, 8))
		expand := func(pattern string) string {
			return alternatives.ReplaceAllStringFunc(pattern, func(list string) string {
				choices := strings.Split(strings.Trim(list, "{}"), "|")
				return choices[r.IntN(len(choices))]
			})
		}
		var all []string
		var documents []search.Document
		for len(all) < 25 {
			if code := expand(pattern); !slices.Contains(all, code) {
				text := fmt.Sprintf(expand("{%s|See %s.|Is (%s) right?|About %s of 2023-04-12,|请看%s。} "), code)
				all = append(all, code)
				documents = append(documents, document(t, code, object{"text": text + strings.Repeat("We were charged twice. ", r.IntN(3)*20)}))
			}
		}
		require.NoError(t, d.CreateIndex(t.Context(), index, nil))
		put(t, d, index, documents...)
		best := func(text string, n int) (ids []string) {
			page, err := d.Search(t.Context(), index, search.Query{Text: text, Limit: n})
			require.NoError(t, err)
			for _, hit := range page.Hits {
				ids = append(ids, hit.ID)
			}
			return ids
		}
		for _, code := range all {
			require.Contains(t, [][]string{{code}, {"+1 " + code}}, best(code, 1), "a country's prefix is a word of its own")
			compact := separators.ReplaceAllString(code, "")
			alike := 0 // without its own separators, a code cannot be told from those that contain its characters
			for _, other := range all {
				if strings.Contains(separators.ReplaceAllString(other, ""), compact) {
					alike++
				}
			}
			for _, text := range []string{compact, separators.ReplaceAllString(code, expand("{-|.|/|_}")), "where did " + code + " go"} {
				require.Contains(t, best(text, alike), code, text)
			}
			require.Contains(t, best(separators.ReplaceAllString(code, " "), len(all)), code)
		}
	}
}

func longNumbers(t *testing.T, d search.Driver) {
	const index = "numbers"
	require.NoError(t, d.CreateIndex(t.Context(), index, nil))
	texts := map[string]string{"1710533308552413209": "1710533308552413209", "1710533308552413210": "1710533308552413210", "2.50": "2.5", "7e3": "7000", "40.0": "40"}
	for number := range texts {
		given := document(t, number, object{"n": json.Number(number)})
		require.NoError(t, json.Unmarshal(given.Content, &given.Fields))
		put(t, d, index, given)
	}
	for number, text := range texts {
		page, err := d.Search(t.Context(), index, search.Query{Text: text, HighlightFields: [][]string{{"n"}}, Limit: 9})
		require.NoError(t, err)
		require.Len(t, page.Hits, 1, text)
		require.Equal(t, number, page.Hits[0].ID)
		require.Equal(t, "<em>"+text+"</em>", page.Hits[0].Highlights["n"])
	}
	require.Empty(t, find(t, d, index, search.Query{Text: "1710533308552413200"}))
	require.Equal(t, []string{"7e3"}, find(t, d, index, search.Query{Filter: parse(t, object{"n": 7000.0})}))
}
