package cmdutil_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
)

func TestDataFilesAreDecodedOnlyIfText(t *testing.T) {
	for _, c := range []struct{ name, saved, want string }{
		{"a.json", "\ufeff{\"a\":1}\r\n", "{\"a\":1}\n"},
		{"-", "\xff\xfe[\x001\x00]\x00", "[1]"},
		{"a.TXT", "\xff\xfeh\x00\xe9\x00", "hé"},
		{"-", "\xff\xfeh\x00\r\x00\n\x00", "h\n"},
		{"a.txt", "a\r\nb", "a\r\nb"},
		{"a.bin", "\xff\xfe\x01\x02", "\xff\xfe\x01\x02"},
		{"-", "1\x00", "1\x00"},
		{"a.png", "\x89PNG\r\n\x1a\n\x00", "\x89PNG\r\n\x1a\n\x00"},
	} {
		path := c.name
		if path != "-" {
			path = filepath.Join(t.TempDir(), c.name)
			require.NoError(t, os.WriteFile(path, []byte(c.saved), 0o600))
		}
		data, err := cmdutil.ReadData(&cobra.Command{}, strings.NewReader(c.saved), "", path)
		require.NoError(t, err)
		require.Equal(t, c.want, string(data), "%s: %q", c.name, c.saved)
	}
	_, err := cmdutil.ReadData(&cobra.Command{}, strings.NewReader("{\n\"a\":\"caf\xe9\"}"), "", "-")
	require.ErrorContains(t, err, "line 2 is not text in UTF-8")

	unmarked := filepath.Join(t.TempDir(), "a.json")
	require.NoError(t, os.WriteFile(unmarked, []byte("\x00[\x001\x00]"), 0o600))
	_, err = cmdutil.ReadData(&cobra.Command{}, nil, "", unmarked)
	require.ErrorContains(t, err, "save the file as UTF-8")
}
