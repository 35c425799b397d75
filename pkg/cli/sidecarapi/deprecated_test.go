package sidecarapi

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

func TestACallFindsItsSidecar(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	for i, namespace := range []string{"default", "north"} {
		entry, err := instances.Register(l.Instances(), instances.Instance{AppID: "shop", Namespace: namespace, PID: i + 1, HTTPPort: 3501 + i})
		require.NoError(t, err)
		t.Cleanup(func() { entry.Close() })
	}
	for address, call := range map[string]Call{
		"127.0.0.1:3501":           {AppID: "shop"},
		"127.0.0.1:3502":           {AppID: "shop", Namespace: Namespace{Name: "north"}},
		"127.0.0.1:3503":           {AppID: "mail", Address: "127.0.0.1:3503"},
		HTTPSocket(l.Root, "mail"): {AppID: "mail", SocketDir: l.Root},
	} {
		call.Token = "secret"
		c, err := call.client(l)
		require.NoError(t, err, address)
		assert.Equal(t, address, c.Address)
		assert.Equal(t, "secret", c.Token, address)
	}
	_, err := Call{AppID: "mail"}.client(l)
	require.ErrorContains(t, err, "app ID mail not found")
}
