package dashboard

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
)

func TestTheMapForgetsAMisspelledAppID(t *testing.T) {
	apps := make([]appRow, 2)
	apps[0].ID, apps[1].ID = "shop", "stock"
	lines := map[traffic.Edge]traffic.Line{}
	for target, calls := range map[string]traffic.Rate{
		"stok":    {Total: 3, Failed: 3},
		"stokc":   {Total: 3, Failed: 3, Failing: true},
		"stock":   {Total: 3, Failed: 3},
		"stopped": {Total: 3, Failed: 2},
	} {
		edge := traffic.Edge{From: traffic.Node{Kind: traffic.KindApp, Name: "shop"}, To: traffic.Node{Kind: traffic.KindApp, Name: target}}
		lines[edge] = traffic.Line{Rate: calls}
	}
	var targets []string
	for _, e := range draw(apps, nil, lines, "").Edges {
		targets = append(targets, e.To.Name)
	}
	assert.ElementsMatch(t, []string{"stokc", "stock", "stopped"}, targets)
}
