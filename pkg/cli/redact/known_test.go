package redact_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/redact"
)

func TestTheVariablesOfAFileInACodePageCount(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, ".env"), []byte("# f\xfcr alle\r\nPASSWORD=plum-harbor\r\n"), 0o600))
	found := map[string]string{}
	redact.EachVariable(dir, func(name, value string) { found[name] = value })
	require.Equal(t, map[string]string{"PASSWORD": "plum-harbor"}, found)
}
