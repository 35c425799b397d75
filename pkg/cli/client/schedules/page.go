package schedules

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// The stages in which Page lists one prefix. The workflow engine's keys lie between those of the actor types Cart and
// shelf, so the list skips them, and returns to them at the end.
const (
	listingUsers = iota
	skippedEngine
	listingEngine
)

// cursor is the position of Page.
type cursor struct {
	// prefix is an index, and after the After of the next request.
	prefix, stage int
	after         string
}

// parseCursor returns the first position for a token that it cannot read.
func parseCursor(token string) cursor {
	number, rest, _ := strings.Cut(token, ":")
	stage, after, _ := strings.Cut(rest, ":")
	c := cursor{after: after}
	c.prefix, _ = strconv.Atoi(number)
	c.prefix = max(c.prefix, 0)
	c.stage, _ = strconv.Atoi(stage)
	return c
}

func (c cursor) token() string { return fmt.Sprintf("%d:%d:%s", c.prefix, c.stage, c.after) }

// following returns the position after the last key of c's stage.
func (c cursor) following() cursor {
	if c.stage == skippedEngine {
		return cursor{prefix: c.prefix, stage: listingEngine}
	}
	return cursor{prefix: c.prefix + 1}
}

// Page returns at most limit jobs with the given Prefixes, in their order. Within a prefix, the reminders of users come
// before those of the workflow engine, each in the order of their keys. next is "" at the end, or else the token for the
// following page. Delayed events would bury the rest, so only their own filter lists them.
func (s Scheduler) Page(ctx context.Context, prefixes []string, token string, limit int) (jobs []Job, next string, err error) {
	for c := parseCursor(token); c.prefix < len(prefixes); {
		if len(jobs) == limit {
			return jobs, c.token(), nil
		}
		prefix := prefixes[c.prefix]
		if c.stage == listingEngine {
			prefix += reservedactor.Prefix
		}
		page, err := s.admin.List(ctx, schedulerapi.ListRequest{Prefix: prefix, After: c.after, Limit: limit - len(jobs)})
		if err != nil {
			return nil, "", explain(err)
		}
		c.after = page.Next
		for _, r := range page.Records {
			if c.skip(prefix, r.Key) {
				break
			}
			jobs = append(jobs, jobOf(r))
		}
		switch c.after {
		case "":
			c = c.following()
		case page.Next:
			return jobs, c.token(), nil
		}
	}
	return jobs, "", nil
}

// skip moves c past a key and all keys like it, unless the prefix asks for them. It reports whether it has moved.
func (c *cursor) skip(prefix string, key schedulerapi.Key) bool {
	reserved := schedulerapi.Prefix(schedulerapi.Reminder, key.Namespace) + reservedactor.Prefix
	ofType := schedulerapi.Prefix(schedulerapi.Reminder, key.Namespace, key.ActorType)
	switch {
	case reservedactor.Is(key.ActorType) && !strings.HasPrefix(prefix, reserved):
		c.stage = skippedEngine
		c.after = strings.TrimSuffix(reserved, ".") + "/" // The slash is the character after the dot.
	case delayedevent.Is(key) && !strings.HasPrefix(prefix, ofType):
		c.after = delayedevent.AfterType(key)
	default:
		return false
	}
	return true
}
