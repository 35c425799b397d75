// Package stores runs the tests of statetest with real databases.
package stores

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	_ "github.com/hyperdapr/dapr/pkg/drivers/all" // the drivers
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func spec(typ, version string, metadata map[string]string) component.Spec {
	return component.Spec{Name: "statestore", Type: typ, Version: version, Metadata: metadata}
}

// open returns a block with the store. The store is closed at the end of the test.
func open(t *testing.T, s component.Spec) *state.Block {
	t.Helper()
	b := state.New(state.Options{AppID: "app", Rules: statetest.Patient(t), Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	require.NoError(t, b.Components().Open(t.Context(), s))
	t.Cleanup(func() { require.NoError(t, b.Components().Close(context.WithoutCancel(t.Context()), s.Name)) })
	return b
}

func saveText(t *testing.T, b *state.Block, key, value string) error {
	t.Helper()
	return b.Save(t.Context(), "statestore", []state.SaveRequest{{Key: key, Value: []byte(value), JSON: true}})
}

func readText(t *testing.T, b *state.Block, key string) string {
	t.Helper()
	item, err := b.Get(t.Context(), "statestore", state.GetRequest{Key: key})
	require.NoError(t, err)
	return string(item.Data)
}
