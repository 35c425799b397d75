package storecmd

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/backup/retrieval"
	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
)

func TestProgressShowsATotalUnlessItIsExceeded(t *testing.T) {
	opts := options{kind: stores.Search}
	opts.words.Item = "document"
	for want, counts := range map[string]retrieval.Counts{
		"0 documents":      {},
		"6 of 9 documents": {Done: 1, Existing: 2, Rejected: 3, Expected: 9},
		"9 of 9 documents": {Done: 9, Expected: 9},
		"10 documents":     {Done: 10, Expected: 9},
	} {
		assert.Equal(t, want, opts.describe(counts))
	}
	opts.kind = stores.Binary
	opts.words.Item = "file"
	assert.Equal(t, "1 file, 2 KiB", opts.describe(retrieval.Counts{Done: 1, FileBytes: 2048}))
}
