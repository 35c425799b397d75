package plan_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
)

func TestWhichAppsNeedACheck(t *testing.T) {
	leftOut := version{set: "apps.orders.replicas=0"}
	withoutStore := version{files: files{store: ""}}
	for name, c := range map[string]struct {
		before, now version
		replicas    int
		want        plan.Need
	}{
		"an app runs":              {replicas: 1, want: plan.IfChanged},
		"it was scaled to zero":    {want: plan.IfChanged},
		"it has no store":          {before: withoutStore, now: withoutStore, replicas: 1, want: plan.Never},
		"it stays left out":        {before: leftOut, now: leftOut, want: plan.Never},
		"it is about to be":        {now: leftOut, replicas: 1, want: plan.IfChanged},
		"it returns with any code": {before: leftOut, now: version{set: "apps.orders.replicas=1"}, want: plan.Always},
	} {
		facts := c.now.after(t, mustPlan(t, c.before.facts(t)))
		facts.Cluster.Replicas = map[string]int{"orders": c.replicas}
		assert.Equal(t, c.want, facts.NeedOfCheck(mustPlan(t, facts), "orders"), name)
	}
}
