package app

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestIPv6AddressWithAndWithoutBrackets(t *testing.T) {
	for _, host := range []string{"::1", "[::1]"} {
		c, err := New(Options{Host: host, Port: 3000})
		require.NoError(t, err)
		require.Equal(t, "[::1]:3000", c.address)
		require.NoError(t, c.Close())
	}
}
