package mysql

import (
	"context"
	"encoding/base64"

	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/sqlstate"
	"github.com/hyperdapr/dapr/pkg/runtime/state/keyrule"
)

const (
	// maxRows limits the rows of one statement. MariaDB turns a longer list of keys into a subquery.
	maxRows = 500
	// rowOverhead is more than a statement has for one row beside its key and value, in bytes.
	rowOverhead = 128
)

// maxBytes limits the rows of one statement. Half of a packet leaves room for a query that names each key twice.
func (s *Store) maxBytes() int { return s.maxPacket/2 - rowOverhead }

func sizeOf(w *sqlstate.Write) int {
	if w.Binary {
		return len(w.Key) + base64.StdEncoding.EncodedLen(len(w.Value)) + rowOverhead
	}
	return len(w.Key) + len(w.Value) + rowOverhead
}

// checkSize returns the rule for values if a write does not fit into a packet. The server would not tell: it closes the
// connection while the client still sends.
func (s *Store) checkSize(ctx context.Context, w *sqlstate.Write) error {
	size, limit := sizeOf(w), s.maxPacket
	if size <= limit {
		return nil
	}
	if err := s.db.QueryRowContext(ctx, "SELECT @@global.max_allowed_packet").Scan(&limit); err != nil || size <= limit { // it may have been raised
		return err
	}
	return keyrule.Errorf("a key and its value must fit into the server's max_allowed_packet of %d bytes, and these need %d; binary values are sent in base64", limit, size)
}
