package mysql

import (
	"context"
	"encoding/json"
	"errors"

	"github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/runtime/state/keyrule"
)

const (
	// packetOverhead is more than a write's packet has beside its key and value, in bytes.
	packetOverhead = 512
	// smallPacket is a size that no server in use refuses, in bytes.
	smallPacket = 64 << 10
)

// explainSize returns the rule for values if a write has failed and one of them does not fit into a packet. The error
// itself does not tell: the server closes the connection while the client still sends.
func (s *Store) explainSize(ctx context.Context, err error, operations ...state.TransactionalStateOperation) error {
	if err == nil || errors.As(err, new(*state.ETagError)) || errors.As(err, new(*keyrule.Error)) {
		return err
	}
	size := 0
	for _, o := range operations {
		if set, ok := o.(state.SetRequest); ok {
			stored, _ := json.Marshal(set.Value) // as the driver does
			size = max(size, len(set.Key)+len(stored)+packetOverhead)
		}
	}
	var limit int
	if size > smallPacket && s.db.QueryRowContext(ctx, "SELECT @@global.max_allowed_packet").Scan(&limit) == nil && size > limit {
		return keyrule.Errorf("a key and its value must fit into the server's max_allowed_packet of %d bytes, and these need %d; binary values are sent in base64", limit, size)
	}
	return err
}
