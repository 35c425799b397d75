package placementclient

import (
	"context"
	"fmt"
	"slices"
)

// Hosts returns all hosts of a type, also those that are joining or leaving. Like Lookup, it waits while there are
// no tables. Then its error wraps ErrNoPlacement.
func (c *Client) Hosts(ctx context.Context, actorType string) ([]Host, error) {
	c.Connect()
	ctx, cancel := context.WithTimeout(ctx, c.o.Timeout)
	defer cancel()
	var last *view
	var err error
	if ended := c.wait(ctx, func(v *view) bool {
		last, err = v, v.valid()
		return err == nil
	}); ended != nil {
		return nil, fmt.Errorf("%w: %w", err, ended)
	}
	var hosts []Host
	for round, ts := range last.tables {
		t := ts[actorType]
		for i := 0; t != nil && i < len(t.addresses); i++ {
			host := Host{Address: t.addresses[i], AppID: t.appIDs[i]}
			if host.Local = host == c.self(); round == 0 || !slices.Contains(hosts, host) {
				hosts = append(hosts, host)
			}
		}
	}
	return hosts, nil
}
