package transfer

import (
	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
)

// isHiddenFromQueries reports whether a store with queries has a document as bytes, although it could have it as JSON.
func isHiddenFromQueries(s *store.Store, row *importedRow, stored *driver.Row) bool {
	hasIndexes := s.Can.DocumentWriter != nil && s.Can.DocumentWriter.DocumentMetadata() != nil
	hasQueries := s.Cipher == nil && (s.Can.Finder != nil || hasIndexes)
	if !hasQueries || stored.JSON || !row.source.IsDocument() {
		return false
	}
	decodable, _ := driver.DecodableJSON(row.Value)
	return decodable && toWrite(s, driver.Row{Value: row.Value, JSON: true}).JSON
}
