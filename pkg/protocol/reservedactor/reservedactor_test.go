package reservedactor_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
)

func TestNamesNeverChange(t *testing.T) {
	for kind, want := range map[string]string{
		reservedactor.Workflow:    "dapr.internal.prod.shop.workflow",
		reservedactor.Activity:    "dapr.internal.prod.shop.activity",
		reservedactor.Retentioner: "dapr.internal.prod.shop.retentioner",
		reservedactor.Sweeper:     "dapr.internal.prod.shop.sweeper",
		reservedactor.Unready:     "dapr.internal.prod.shop.unready",
		reservedactor.Worker:      "dapr.internal.prod.shop.worker",
		reservedactor.Series:      "dapr.internal.prod.shop.series",
		reservedactor.Delayed:     "dapr.internal.prod.shop.delayed",
	} {
		assert.Equal(t, want, reservedactor.Type("prod", "shop", kind))
		assert.True(t, reservedactor.IsKind(want, kind), want)
		appID, got, ok := reservedactor.Split("prod", want)
		assert.True(t, ok, want)
		assert.Equal(t, []string{"shop", kind}, []string{appID, got})
	}
	assert.Equal(t, "dapr.internal.handover", reservedactor.HandoverType)
	assert.Equal(t, "dapr.internal.store", reservedactor.StoreType)
	assert.Equal(t, "dapr.internal.mcp.", reservedactor.MCPPrefix)
	assert.Equal(t, "dapr.internal.%.workflow", reservedactor.Pattern("%", reservedactor.Workflow))
}

func TestOwners(t *testing.T) {
	for _, tt := range []struct {
		actorType            string
		inNamespace, foreign bool
	}{
		{"Cart", false, false},
		{"dapr.internal.prod.shop.workflow", true, false},
		{"dapr.internal.prod.shop2.workflow", true, true},
		{"dapr.internal.prod2.shop.workflow", false, true},
		{"dapr.internal.handover", false, true},
	} {
		assert.Equal(t, tt.inNamespace, reservedactor.InNamespace("prod", tt.actorType), tt.actorType)
		assert.Equal(t, tt.foreign, reservedactor.IsForeign("prod", "shop", tt.actorType), tt.actorType)
	}
}
