// Package retrieval exports the data of a search, vector or binary store as a stream, and imports it into another
// store of the same kind. Its memory does not grow with the data.
//
// An export is JSON lines. The first has the format, its version and the kind of store, and the last has the numbers
// of collections and items. Between them, a collection is followed by its items, and a file by the chunks of its bytes.
package retrieval

import (
	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
)

const (
	formatName    = "dapr-store-export"
	formatVersion = 1
	// maxLine is the length of the longest line, in bytes. It holds the largest record that a sidecar returns.
	maxLine = 128 << 20
	// chunkSize is how much of a file one line has, in bytes.
	chunkSize = 192 << 10
)

// header is the first line.
type header struct {
	Format  string      `json:"format"`
	Version int         `json:"version"`
	Kind    stores.Kind `json:"kind"`
}

// entry is each further line. Exactly one of its exported fields is set.
type entry struct {
	Collection *collection  `json:"collection,omitempty"`
	Item       *stores.Item `json:"item,omitempty"`
	// File has the size -1 if the source did not know it.
	File  *stores.File `json:"file,omitempty"`
	Chunk []byte       `json:"chunk,omitempty"`
	End   *totals      `json:"end,omitempty"`

	// length is the size of the line, in bytes.
	length int
}

// collection is what it takes to create an index or a collection again.
type collection struct {
	Name       string            `json:"name"`
	Settings   map[string]string `json:"settings,omitempty"`
	Dimensions int               `json:"dimensions,omitempty"`
	Metric     string            `json:"metric,omitempty"`
}

// totals counts the entries of an export. A file is an item.
type totals struct {
	Collections int64 `json:"collections"`
	Items       int64 `json:"items"`
}

func (t *totals) add(e entry) {
	switch {
	case e.Collection != nil:
		t.Collections++
	case e.Item != nil, e.File != nil:
		t.Items++
	}
}
