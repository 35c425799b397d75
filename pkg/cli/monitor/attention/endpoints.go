package attention

import (
	"cmp"
	"maps"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
)

// Endpoint is an HTTPEndpoint, with the calls of all apps.
type Endpoint struct {
	Name string
	traffic.Rate
	// Callers are the apps that have called it, sorted.
	Callers []string
}

// Endpoints returns the HTTPEndpoints that the apps have loaded or called: those with failures first, and then by name.
func Endpoints(rows []App, edges map[traffic.Edge]traffic.Rate) []Endpoint {
	byName := make(map[string]Endpoint)
	for _, row := range rows {
		for _, s := range row.Sidecars {
			for _, loaded := range s.Metadata.HTTPEndpoints {
				byName[loaded.Name] = Endpoint{Name: loaded.Name}
			}
		}
	}
	for _, edge := range slices.SortedFunc(maps.Keys(edges), CompareEdges) {
		if edge.To.Kind != traffic.KindEndpoint {
			continue
		}
		e, rate := byName[edge.To.Name], edges[edge]
		e.Name = edge.To.Name
		e.Callers = append(e.Callers, edge.From.Name)
		e.Total += rate.Total
		e.Failed += rate.Failed
		e.PerSecond += rate.PerSecond
		e.FailedPerSecond += rate.FailedPerSecond
		e.Known = e.Known || rate.Known
		e.Failing = e.Failing || rate.Failing
		byName[e.Name] = e
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b Endpoint) int {
		return cmp.Or(min(b.Failed, 1)-min(a.Failed, 1), cmp.Compare(a.Name, b.Name))
	})
}
