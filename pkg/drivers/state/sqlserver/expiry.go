package sqlserver

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// expiryCorrector returns a function that corrects the expiry in the metadata of a response, if the request asks for it.
// The table has the server's local time, which the driver takes for UTC. The server's current offset is the right one
// also across a change to summer time, because a write adds its time to live to the local time.
func (s *store) expiryCorrector(ctx context.Context, r *state.GetRequest) func(metadata map[string]string) error {
	readOffset := sync.OnceValues(func() (time.Duration, error) {
		var minutes int
		err := s.writes.QueryRowContext(ctx, "SELECT DATEPART(TZOFFSET, SYSDATETIMEOFFSET())").Scan(&minutes)
		return time.Duration(minutes) * time.Minute, err
	})
	return func(metadata map[string]string) error {
		text := metadata[state.GetRespMetaKeyTTLExpireTime]
		if text == "" || r.Metadata[stateapi.AskExpiryKey] == "" {
			return nil
		}
		local, err := time.Parse(time.RFC3339, text)
		if err != nil {
			return err
		}
		offset, err := readOffset()
		if err != nil {
			return fmt.Errorf("read the server's time zone: %w", err)
		}
		metadata[state.GetRespMetaKeyTTLExpireTime] = local.Add(-offset).Format(time.RFC3339)
		return nil
	}
}
