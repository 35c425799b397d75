// Package lineage proves that a scheduler's data has lost nothing since an earlier export.
//
// The scheduler counts each export beside its jobs, and the export gets a copy of these counts. Data that was created
// anew or restored from before an export lacks its count, however the restore was done.
//
// A lineage is a list of the words RUN:EXPORTS, with the newest last. A run is one leader's use of the data, so
// restored data never catches up with a count that it has lost.
package lineage

import (
	"crypto/rand"
	"slices"
	"strconv"
	"strings"
)

const (
	// maxRuns is how many runs a lineage remembers. Runs without an export do not count.
	maxRuns = 64
	// nameLength is the number of random characters that tell leaders, and their runs, apart.
	nameLength = 10
)

// NewLeader returns a name for one term of a scheduler.
func NewLeader() string { return rand.Text()[:nameLength] }

// Extend returns a lineage, which may be empty, with one more export. leader has no spaces or colons.
func Extend(lineage, leader string) string {
	words := strings.Fields(lineage)
	run, exports := last(words)
	if strings.HasPrefix(run, leader+".") {
		words = words[:len(words)-1]
	} else {
		// The random part tells the lineages of one leader apart.
		run, exports = leader+"."+rand.Text()[:nameLength], 0
	}
	words = append(words, run+":"+strconv.Itoa(exports+1))
	return strings.Join(words[max(len(words)-maxRuns, 0):], " ")
}

// Continues reports whether next includes the export that got former. It is false if either is empty.
func Continues(next, former string) bool {
	run, exports := last(strings.Fields(former))
	return run != "" && slices.ContainsFunc(strings.Fields(next), func(word string) bool {
		other, count := parse(word)
		return other == run && count >= exports
	})
}

func last(words []string) (run string, exports int) {
	if len(words) == 0 {
		return "", 0
	}
	return parse(words[len(words)-1])
}

func parse(word string) (run string, exports int) {
	run, count, _ := strings.Cut(word, ":")
	exports, _ = strconv.Atoi(count) // A damaged count is 0.
	return run, exports
}
