package etcdmember

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"
)

// recoverHint is for a member that waits for a majority.
const recoverHint = `if all members but one have lost their data, run "dapr scheduler recover -k"`

var errPromoted = errors.New("the operator has chosen this member's data for a new cluster")

// awaitPromotion responds to Config.Promotions. It returns errPromoted after the first one that is safe, or nil when ctx
// ends. member is nil until etcd runs.
func (c *Config) awaitPromotion(ctx context.Context, member *atomic.Pointer[Member]) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case response := <-c.Promotions:
			err := c.onlySurvivor(ctx, member.Load())
			response <- err
			if err == nil {
				return errPromoted
			}
		}
	}
}

// onlySurvivor returns nil if every other member responds that it has no data. Members that are only out of reach
// could be a majority, and would go on as a second cluster.
func (c *Config) onlySurvivor(ctx context.Context, m *Member) error {
	switch {
	case !c.hasData():
		return errors.New("it has no data")
	case m == nil:
		return errors.New("it is starting")
	case m.server.Leader() != 0:
		return errors.New("its cluster has a leader, and needs no recovery")
	case len(c.Peers) == 1:
		return errors.New("it knows no other replica to ask; start it once with --etcd-force-new-cluster")
	}
	client := c.peerClient()
	for _, peer := range c.Peers {
		if peer.Name == c.Name {
			continue
		}
		// A request to join would replace this member.
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, peer.URL+joinPath, http.NoBody)
		if err != nil {
			return err
		}
		resp, err := client.Do(req)
		if err != nil {
			return fmt.Errorf("%s does not respond, and may have data; start it, with an empty volume if its own is lost: %w", peer.Name, errors.Unwrap(err))
		}
		resp.Body.Close()
		if resp.StatusCode != statusNoData {
			return fmt.Errorf("%s has data too, so the two can elect a leader", peer.Name)
		}
	}
	return nil
}
