// Package inverted is the inverted index of the SQL search drivers. It keeps its data in numbered pages, which are rows
// of the driver's database, so a write is atomic with the documents that it indexes. It ranks by BM25.
//
// PostgreSQL has no BM25, and FTS5 reads every position of every word in a query. docs/contributing/measurements.md has the
// comparison.
//
// As in Lucene, each write adds an immutable segment, a deletion marks a document in its segment, and merges keep the
// segments few. A document is known by its slot, a number that is never used again. The format is in
// docs/contributing/storage-formats.md.
package inverted

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/drivers/search/analysis"
)

const (
	version      = 1
	manifestPage = 0
)

var errDamaged = errors.New("the index's pages are damaged: export its documents, delete the index, and import them again")

// Pages are the pages of one index, in a transaction. Only one transaction at a time changes them.
type Pages interface {
	// ReadPages returns those of the pages that exist. The caller owns the bytes.
	ReadPages(ctx context.Context, numbers []int64) (map[int64][]byte, error)
	// WritePages adds or replaces pages.
	WritePages(ctx context.Context, pages map[int64][]byte) error
	// DeletePages deletes the pages from first up to, but without, end.
	DeletePages(ctx context.Context, first, end int64) error
}

// Index is an index during one transaction. It is not safe for concurrent use.
type Index struct {
	manifest

	pages    Pages
	analyzer analysis.Analyzer
}

// manifest is the content of the first page.
type manifest struct {
	Version  int       `json:"version"`
	NextSlot int64     `json:"nextSlot"`
	NextPage int64     `json:"nextPage"`
	Segments []segment `json:"segments"` // in the order of their slots
	// Revision is the version of the term extraction that all documents are known to be indexed with.
	Revision int `json:"revision"`
	// Backfill belongs to the caller. Update stores it.
	Backfill Backfill `json:"backfill"`
}

// Backfill is the progress through the documents that are older than the index.
type Backfill struct {
	Cursor string `json:"cursor"`
	Done   bool   `json:"done"`
}

// Open reads the manifest. An index without pages is empty.
func Open(ctx context.Context, pages Pages, analyzer analysis.Analyzer) (*Index, error) {
	ix := &Index{pages: pages, analyzer: analyzer, manifest: manifest{Version: version, NextSlot: 1, NextPage: manifestPage + 1}}
	found, err := pages.ReadPages(ctx, []int64{manifestPage})
	if err != nil || len(found) == 0 {
		ix.Revision = revision
		return ix, err
	}
	err = json.Unmarshal(found[manifestPage], &ix.manifest)
	if ix.Version != version {
		return nil, fmt.Errorf("the index has version %d, and this sidecar reads version %d: upgrade the sidecar", ix.Version, version)
	}
	if err != nil {
		return nil, errDamaged
	}
	ix.Revision = min(ix.Revision, revision) // this sidecar's writes lack the terms of a later revision
	return ix, nil
}

// Documents returns the number of documents.
func (ix *Index) Documents() (count int) {
	for _, s := range ix.Segments {
		count += s.Live
	}
	return count
}

// read returns pages that must exist.
func (ix *Index) read(ctx context.Context, numbers []int64) (map[int64][]byte, error) {
	if len(numbers) == 0 {
		return map[int64][]byte{}, nil
	}
	pages, err := ix.pages.ReadPages(ctx, numbers)
	if err != nil {
		return nil, err
	}
	for _, number := range numbers {
		if _, found := pages[number]; !found {
			return nil, errDamaged
		}
	}
	return pages, nil
}
