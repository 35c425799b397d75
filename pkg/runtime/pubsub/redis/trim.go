package redis

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/broker"
)

// Redis keeps an entry after its acknowledgement. This file removes such entries from a topic that only sidecars read.

var _ broker.Trimmer = (*driver)(nil)

// trimInterval is the pause between two trims, so that many acknowledgements share one.
const trimInterval = time.Second

// trimLater waits for an acknowledgement, and then trims the stream. A failure does not end the session.
func (s *session) trimLater(ctx context.Context) error {
	select {
	case <-s.trimWanted:
	case <-ctx.Done():
		return ctx.Err()
	}
	if err := s.trim(ctx); err != nil && ctx.Err() == nil {
		s.trimWarning.Do(func() {
			s.log.Warnf("cannot remove the finished messages of the stream %s, which needs the commands XINFO, EVAL, XRANGE, XLEN and XTRIM: %v", s.topic, err)
		})
	}
	backoff.Sleep(ctx, trimInterval)
	return ctx.Err()
}

// trim removes the entries before the first one that any group has not acknowledged. Apps can share the stream.
func (s *session) trim(ctx context.Context) error {
	groups, err := s.client.XInfoGroups(ctx, s.topic).Result()
	if err != nil || len(groups) == 0 {
		return err
	}
	var finished []string
	for _, group := range groups {
		pending, err := s.client.XPending(ctx, s.topic, group.Name).Result()
		if err != nil {
			return err
		}
		finished = append(finished, group.LastDeliveredID)
		if pending.Count > 0 {
			finished = append(finished, previousID(pending.Lower))
		}
	}
	last := slices.MinFunc(finished, compareIDs)
	for {
		removed, err := s.client.Eval(ctx, trimScript+"return removed", []string{s.topic}, last, maxTrimmed).Int()
		if err != nil || removed < maxTrimmed {
			return err
		}
	}
}

// previousID returns the greatest ID below that of an entry. Servers before Redis 6.2 have no exclusive ranges.
func previousID(id string) string {
	at, number := splitID(id)
	if number == 0 {
		return fmt.Sprintf("%d-%d", at-1, uint64(math.MaxUint64))
	}
	return fmt.Sprintf("%d-%d", at, number-1)
}
