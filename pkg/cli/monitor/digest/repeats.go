package digest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

const (
	// firstPause and longestPause limit the time from a repeat to its summary, which doubles with each summary.
	firstPause, longestPause = 10 * time.Second, 10 * time.Minute
	// maxVariants is how many different problems of a group are shown in a row. Further ones count as repeats until the
	// group has been quiet for quietTime.
	maxVariants = 5
	quietTime   = 10 * time.Second
	// maxRemembered limits the groups, and the variants of each. The oldest are forgotten.
	maxRemembered = 200
	// echoTime is how long after a notice other errors can be its consequences.
	echoTime = time.Second
	// shortestEcho is the length in bytes below which a text is too common to recognize a consequence by it.
	shortestEcho = 4
)

// problems decides which problems are new, and counts the others.
type problems struct{ groups []*group }

type group struct {
	// last is the latest occurrence, and seen its time.
	last problem
	seen time.Time
	// variants were shown, inRow of them without a quiet time in between.
	variants []string
	inRow    int
	// repeats are summed up at the time due.
	repeats int
	due     time.Time
	pauses  backoff.Doubling
}

// add reports whether p must be shown.
func (ps *problems) add(p problem, now time.Time) bool {
	if slices.ContainsFunc(ps.groups, func(g *group) bool { return g.explains(p, now) }) {
		return false
	}
	g := ps.groupOf(p)
	if now.Sub(g.seen) >= quietTime {
		g.inRow = 0
	}
	g.last, g.seen = p, now
	if g.inRow < maxVariants && !slices.Contains(g.variants, p.variant) {
		g.inRow++
		g.variants = appendBounded(g.variants, p.variant)
		return true
	}
	if p.isHint {
		return false
	}
	if g.repeats == 0 {
		g.due = now.Add(g.pauses.Next())
	}
	g.repeats++
	return false
}

func (ps *problems) groupOf(p problem) *group {
	if i := slices.IndexFunc(ps.groups, func(g *group) bool { return g.last.app == p.app && g.last.group == p.group }); i >= 0 {
		return ps.groups[i]
	}
	g := &group{pauses: backoff.Doubling{First: firstPause, Longest: longestPause}}
	ps.groups = appendBounded(ps.groups, g)
	return g
}

func appendBounded[T any](list []T, item T) []T {
	return append(list[max(0, len(list)-maxRemembered+1):], item)
}

// explains reports whether p only says in other words, or for another app, what the group has said.
func (g *group) explains(p problem, now time.Time) bool {
	switch {
	case g.last.app != p.app:
		return p.isOfFile && p.text == g.last.text
	case g.last.group == p.group:
		return false
	case p.isSymptom:
		return quotes(g.last.text, p.cause) || quotes(p.cause, g.last.explains)
	}
	// Two notices with the same cause, such as two missing components, are two mistakes.
	return now.Sub(g.seen) < echoTime && p.explains != g.last.explains && quotes(p.cause, g.last.explains)
}

func quotes(text, part string) bool { return len(part) >= shortestEcho && strings.Contains(text, part) }

// showAgain makes the next occurrence of each notice new, because the user has tried to fix something. The log's
// warnings stay known, because a restart itself causes some, but their next summary comes soon.
func (ps *problems) showAgain() {
	for _, g := range ps.groups {
		g.pauses.Reset()
		if g.last.explains != "" && !g.last.isHint {
			g.variants = nil
			g.inRow = 0
		}
	}
}

// due returns the summaries whose time has come. A count is a lower bound, because the sidecar limits its warnings.
func (ps *problems) due(now time.Time) (summaries []string) {
	for _, g := range ps.groups {
		if g.repeats > 0 && !now.Before(g.due) {
			summaries = append(summaries, fmt.Sprintf("%s: at least %s: %s", g.last.app, quantity.Count(g.repeats, "more time"), g.last.text))
			g.repeats = 0
		}
	}
	return summaries
}
