package memcached

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// BulkGet implements state.BulkStore. Unlike Get, it reports the expiry to a request that asks, and fails on an old
// server or a proxy that cannot tell. An export would otherwise keep the value forever.
func (s *store) BulkGet(ctx context.Context, r []state.GetRequest, o state.BulkGetOpts) ([]state.BulkGetResponse, error) {
	return state.DoBulkGet(ctx, r, o, func(ctx context.Context, r *state.GetRequest) (*state.GetResponse, error) {
		response, err := s.Get(ctx, r)
		if err != nil || len(response.Data) == 0 || r.Metadata[stateapi.AskExpiryKey] == "" {
			return response, err
		}
		return response, s.connected.Do(ctx, mayBeLost, func(d *servers) error { return d.addExpiry(ctx, r.Key, response) })
	})
}

// addExpiry completes the response of a read. That read has checked that the key has no spaces or line breaks.
func (s *servers) addExpiry(ctx context.Context, key string, response *state.GetResponse) error {
	server, err := s.selector.PickServer(key)
	if err != nil {
		return err
	}
	return s.call(ctx, server, "mg "+key+" t", func(lines *bufio.Scanner) error {
		if !lines.Scan() {
			return fmt.Errorf("read the expiry from %s: %w", server, cmp.Or(lines.Err(), io.ErrUnexpectedEOF))
		}
		if lines.Text() == "EN" { // The value has expired since the read.
			response.Data = nil
			return nil
		}
		var status string
		var seconds int32
		if _, err := fmt.Sscanf(lines.Text(), "%s t%d", &status, &seconds); err != nil {
			return fmt.Errorf("%s responds %.100q when asked for an expiry: use memcached 1.6 or later, without a proxy", server, lines.Text())
		}
		if seconds >= 0 {
			response.Metadata = stateapi.ExpiryIn(time.Duration(seconds) * time.Second)
		}
		return nil
	})
}
