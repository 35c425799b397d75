package kafka

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
)

// glitch is how long a failure may last before it is reported, because each change of a leader causes some.
const glitch = 2 * time.Second

// problem is the reason why a part of a topic delivers no events.
type problem struct {
	// part names the topic or one of its partitions for the user.
	part string
	err  error
	// patience is how long the part must have failed before the problem is reported.
	patience time.Duration
}

// wholeTopic returns the part that stands for all partitions of a topic.
func wholeTopic(name string) string { return fmt.Sprintf("topic %q", name) }

// problems has the parts of a topic that have failed at the last check. Its zero value is empty.
type problems struct{ byPart map[string]*streak }

type streak struct {
	since time.Time
	// logged is when the log last had it. It is zero until it is reported.
	logged time.Time
}

// update reports the problems that have lasted to the subscription with the context, and ends all that were not found again.
func (ps *problems) update(ctx context.Context, log logger.Logger, found []problem) {
	if ps.byPart == nil {
		ps.byPart = make(map[string]*streak)
	}
	waiting := false
	for _, p := range found {
		s := ps.byPart[p.part]
		if s == nil {
			s = &streak{since: time.Now()}
			ps.byPart[p.part] = s
		}
		if time.Since(s.since) < p.patience {
			waiting = true
			continue
		}
		err := fmt.Errorf("cannot receive from %s: %w", p.part, p.err)
		driverreport.Report(ctx, p.part, err)
		if time.Since(s.logged) > time.Minute {
			log.Errorf("%v; trying again", err)
			s.logged = time.Now()
		}
	}
	maps.DeleteFunc(ps.byPart, func(part string, s *streak) bool {
		if slices.ContainsFunc(found, func(p problem) bool { return p.part == part }) {
			return false
		}
		if s.logged.IsZero() {
			return true
		}
		if waiting { // the topic must not seem healthy between two causes
			return false
		}
		driverreport.Report(ctx, part, nil)
		log.Infof("the problem of %s has ended", part)
		return true
	})
}
