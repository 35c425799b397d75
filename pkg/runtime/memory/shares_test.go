package memory

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSharesFitIntoTheLimit(t *testing.T) {
	const limit = 256 << 20
	var sum int64
	for s := range shareCount {
		require.Positive(t, s.Of(limit), "share %d", s)
		sum += s.Of(limit) * shares[s].copies
	}
	// The garbage collector aims at 80 % of a container's limit, and an idle sidecar has a heap too.
	assert.LessOrEqual(t, sum, int64(limit*75/100))
}

func TestManualListsTheShares(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/limits.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "\n## Memory")
	section, _, _ = strings.Cut(section, "\n## ")
	size := func(bytes int64) string {
		if bytes == 0 {
			return "unlimited"
		}
		return fmt.Sprintf("%.0f MiB", float64(bytes)/(1<<20))
	}
	var want []string
	for s := range shareCount {
		want = append(want, fmt.Sprintf("| %d %% | %s | %s |", shares[s].percent, size(s.Of(256<<20)), size(s.Of(0))))
	}
	assert.Equal(t, want, regexp.MustCompile(`\| \d+ % \|.*\|`).FindAllString(section, -1), "the rows are in the order of the constants")
}
