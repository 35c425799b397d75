package envfile_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/text/envfile"
)

func TestOnlyCommentsMayBeInACodePage(t *testing.T) {
	path := filepath.Join(t.TempDir(), "app.env")
	require.NoError(t, os.WriteFile(path, []byte("# f\xfcr alle\r\nA=1\r\n"), 0o600))
	text, err := envfile.Read(path)
	require.NoError(t, err)
	require.Equal(t, "# f?r alle\nA=1\n", text)

	require.NoError(t, os.WriteFile(path, []byte("# f\xfcr alle\r\nA=f\xfcr\r\n"), 0o600))
	_, err = envfile.Read(path)
	require.ErrorContains(t, err, "app.env: line 2 is not text in UTF-8")
}
