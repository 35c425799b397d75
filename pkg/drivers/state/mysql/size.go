package mysql

import (
	"context"
	"encoding/base64"
	"math"
	"time"

	"github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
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
	if err := s.queryValue(ctx, &limit, "SELECT @@global.max_allowed_packet"); err != nil || size <= limit { // it may have been raised
		return err
	}
	return driver.KeyErrorf("a key and its value must fit into the server's max_allowed_packet of %d bytes, and these need %d; binary values are sent in base64", limit, size)
}

// CheckWrite implements driver.WriteChecker.
func (s *Store) CheckWrite(ctx context.Context, r *state.SetRequest) error {
	w, err := s.writer().Prepare(ctx, *r)
	if err != nil || w.TTL == nil {
		return err
	}
	expires := time.Now().Unix() + int64(*w.TTL)
	if expires <= math.MaxInt32 {
		return nil
	}
	// In MySQL, the function has a wider range than the column.
	var fits bool
	if err := s.queryValue(ctx, &fits, "SELECT VERSION() LIKE '%MariaDB%' AND FROM_UNIXTIME(?) IS NOT NULL", expires); err != nil || fits {
		return err
	}
	return driver.KeyErrorf("a value must expire before 19 January 2038 (2106 from MariaDB 11.5), or never")
}
