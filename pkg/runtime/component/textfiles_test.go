package component

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDriverGetsPlainFiles(t *testing.T) {
	for content, want := range map[string]string{
		"\ufeffab\r\n": "ab\n", "\xff\xfea\x00b\x00": "ab", "ab\r\n": "ab\r\n", "\x30\x82\xff\r": "\x30\x82\xff\r",
	} {
		file := filepath.Join(t.TempDir(), "ca.pem")
		require.NoError(t, os.WriteFile(file, []byte(content), 0o600))
		spec := Spec{Type: "bindings.http", Metadata: map[string]string{"mtlsRootCA": file, "url": file, "MTLSClientKey": "inline"}}
		given, err := withPlainFiles(spec, func(s Spec) (string, error) {
			require.Equal(t, file, s.Metadata["url"])
			require.Equal(t, "inline", s.Metadata["MTLSClientKey"])
			got, err := os.ReadFile(s.Metadata["mtlsRootCA"])
			require.Equal(t, want, string(got))
			return s.Metadata["mtlsRootCA"], err
		})
		require.NoError(t, err)
		require.Equal(t, file, spec.Metadata["mtlsRootCA"])
		if content == want {
			require.Equal(t, file, given)
		} else {
			require.NoDirExists(t, filepath.Dir(given))
		}
	}
}
