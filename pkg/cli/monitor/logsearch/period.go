package logsearch

import (
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// spanSlack is how long after a span a line still belongs to it. Many servers log an exception after their response.
const spanSlack = 500 * time.Millisecond

// Periods are the times in which apps have worked on a trace.
type Periods struct {
	traceID string
	// byApp has the periods of each app in their order. They do not overlap.
	byApp map[string][]period
	// last is the end of the last period.
	last time.Time
}

type period struct{ begin, end time.Time }

// PeriodsOf needs at least one span. That of a workflow counts only with its ends, because it can include days of waiting.
func PeriodsOf(spans ...zipkin.Span) *Periods {
	p := &Periods{traceID: spans[0].TraceID, byApp: make(map[string][]period)}
	for _, s := range spans {
		begin, end := time.UnixMicro(s.Timestamp), time.UnixMicro(s.Timestamp+s.Duration)
		if strings.HasPrefix(s.Name, "orchestration||") {
			p.add(s.Service(), begin, begin)
			begin = end
		}
		p.add(s.Service(), begin, end)
	}
	for app, periods := range p.byApp {
		p.byApp[app] = merge(periods)
	}
	return p
}

func (p *Periods) add(app string, begin, end time.Time) {
	one := period{begin.Add(-momentSlack), end.Add(spanSlack)}
	app = strings.ToLower(app) // Zipkin does that to the names of services.
	p.byApp[app] = append(p.byApp[app], one)
	if one.end.After(p.last) {
		p.last = one.end
	}
}

func merge(periods []period) (merged []period) {
	slices.SortFunc(periods, func(a, b period) int { return a.begin.Compare(b.begin) })
	for _, one := range periods {
		last := len(merged) - 1
		switch {
		case last < 0 || one.begin.After(merged[last].end):
			merged = append(merged, one)
		case one.end.After(merged[last].end):
			merged[last].end = one.end
		}
	}
	return merged
}

// queries returns a query for each of the given apps that has a span. A service of a trace need not be an app with a log.
func (p *Periods) queries(apps []string) (all []source.LogQuery) {
	for _, app := range apps {
		if periods := p.byApp[strings.ToLower(app)]; len(periods) > 0 {
			all = append(all, source.LogQuery{Apps: []string{app}, From: periods[0].begin.Add(momentSlack), Until: p.last})
		}
	}
	return all
}

// has reports whether a line was printed during a span of its app, or names the trace.
func (p *Periods) has(l source.LogLine) bool {
	periods := p.byApp[strings.ToLower(l.App)]
	i, _ := slices.BinarySearchFunc(periods, l.Time, func(one period, t time.Time) int { return one.end.Compare(t) })
	isDuringSpan := i < len(periods) && !l.Time.Before(periods[i].begin)
	return isDuringSpan || strings.Contains(l.Text, p.traceID)
}
