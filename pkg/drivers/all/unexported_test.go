package all

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

// TestUnexportedFields fails if an update of a library changes the name or type of an unexported field that we use.
func TestUnexportedFields(t *testing.T) {
	n, err := unexported.Check()
	require.NoError(t, err)
	require.NotZero(t, n)
}
