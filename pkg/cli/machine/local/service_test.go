//go:build !windows

package local

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
)

func TestADeletedDataDirectoryComesBackForThisUserOnly(t *testing.T) {
	l := layout.Layout{Root: t.TempDir()}
	_, _, err := startLocal(t.Context(), l, "/none", nil)
	require.ErrorContains(t, err, "/none")
	info, err := os.Stat(l.Data())
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o700), info.Mode().Perm())
}
