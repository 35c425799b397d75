//go:build !windows

package layout

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAdviceAboutTheOwnerOfTheData(t *testing.T) {
	require.Contains(t, ownerAdvice("/opt/.dapr/data", 0, 1000), `belongs to the user 0, and this is the user 1000: as root, run "chown -R 1000 /opt/.dapr/data"`)
	l := Layout{Root: t.TempDir()}
	require.Empty(t, l.AdviseOwner(), "the directory is missing")
	require.NoError(t, os.Mkdir(l.Data(), 0o500))
	require.Empty(t, l.AdviseOwner(), "the directory is the user's own")
}
