package dashboard

import (
	"fmt"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// maxListedWaits is the number of different waits that a row of the list names.
const maxListedWaits = 2

// waitSummary is what a row of the list says of an instance's waits.
type waitSummary struct {
	Named []namedWait
	// More counts the other waits.
	More int
}

// namedWait stands for Count waits with the same description. Until is the first of their due times, or zero.
type namedWait struct {
	What  string
	Count int
	Until time.Time
}

// waits reports whether the list shows what the instance waits for. That of a stalled instance is its error.
func (i instance) waits() bool {
	return slices.Contains([]string{"RUNNING", "PENDING", "SUSPENDED"}, i.Status)
}

// summarize keeps the order of the sidecar, which puts first what holds up the whole instance.
func summarize(e workflowapi.Explanation) waitSummary {
	s := waitSummary{More: e.More}
	for _, w := range e.Waits {
		what := fmt.Sprintf("%.200s", causeOf("", w.What))
		at := slices.IndexFunc(s.Named, func(n namedWait) bool { return n.What == what })
		if at < 0 && len(s.Named) == maxListedWaits {
			s.More++
			continue
		}
		if at < 0 {
			at = len(s.Named)
			s.Named = append(s.Named, namedWait{What: what})
		}
		named := &s.Named[at]
		named.Count++
		isEarlier := !w.Until.IsZero() && w.Until.Before(named.Until)
		if named.Until.IsZero() || isEarlier {
			named.Until = w.Until
		}
	}
	return s
}
