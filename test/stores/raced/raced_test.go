// Package raced runs the tests of statetest with etcd and MySQL, and those of the state of actors. It registers only
// their drivers, so that the race detector does not have to compile all of them.
package raced

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers"
	"github.com/hyperdapr/dapr/pkg/drivers/state/etcd"
	"github.com/hyperdapr/dapr/pkg/drivers/state/mysql"
	"github.com/hyperdapr/dapr/pkg/drivers/state/postgresql"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestMain(m *testing.M) {
	state.Drivers.Register("state.etcd", drivers.Library(etcd.NewV1))
	state.Drivers.Register("state.etcd", drivers.Library(etcd.NewV2), "v2")
	state.Drivers.Register("state.mysql", drivers.Library(mysql.New))
	state.Drivers.Register("state.postgresql", drivers.Library(postgresql.NewV1))
	state.Drivers.Register("state.postgresql", drivers.Library(postgresql.NewV2), "v2")
	state.Drivers.ObeyContext("state.etcd", "state.mysql", "state.postgresql")
	m.Run()
}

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
