package goroutine_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

func TestIsClosed(t *testing.T) {
	c := make(chan struct{})
	require.False(t, goroutine.IsClosed(nil))
	require.False(t, goroutine.IsClosed(c))
	close(c)
	require.True(t, goroutine.IsClosed(c))
}
