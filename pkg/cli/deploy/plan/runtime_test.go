package plan_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
)

func TestAnOldControlPlaneOffersNoRuntime(t *testing.T) {
	const fix = `Run "dapr upgrade -k"`
	facts := version{}.facts(t)
	facts.Cluster.HasOldControlPlane = true
	old := mustPlan(t, facts)
	assert.NotContains(t, old.Manifest, "shop-traces")
	assert.Contains(t, strings.Join(old.Warnings, "\n"), fix)

	facts = version{}.facts(t)
	facts.Runtime.Image = "dapr:2"
	upgraded := mustPlan(t, facts)
	assert.Contains(t, upgraded.Manifest, "http://shop-traces:9411/api/v2/spans")
	assert.NotContains(t, strings.Join(upgraded.Warnings, "\n"), fix)
	assert.Equal(t, plan.Deployments(old.Objects), plan.Deployments(upgraded.Objects), "the apps do not restart")
}
