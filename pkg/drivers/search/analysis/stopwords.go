package analysis

import (
	"slices"
	"strings"
)

// stopWords are English words that say little about a question's subject. Documents rarely ask, so BM25 alone would take
// "what" and "how" for rare and important words.
var stopWords = strings.Fields(`a about an and any are as at be been by can could did do does for from had has have how i if in
	is it its many much my of on or should than that the their there these they this to was we were what when where which who
	whom whose why will with would you your`)

// IsStopWord reports whether a token of a query should weigh little. Stop words are indexed like other words.
func (a Analyzer) IsStopWord(token string) bool {
	return (a.language == "" || a.language == "en") && slices.Contains(stopWords, token)
}
