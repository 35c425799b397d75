package freeport_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
)

func TestHostInBrackets(t *testing.T) {
	require.True(t, freeport.IsLoopback("[::1]"))
	l, err := freeport.Listen("[::ffff:127.0.0.1]", 0, "") // this IPv6 address also works on a machine without IPv6
	require.NoError(t, err)
	require.NoError(t, l.Close())
}
