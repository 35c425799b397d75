package manifest_test

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/manifest"
)

func TestDirectoryWithLinks(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("links need a privilege")
	}
	t.Chdir(t.TempDir())
	for path, text := range map[string]string{
		"mount/..2026_01/pod.yaml": "kind: Pod\n",
		"mount/._pod.yaml":         "\x00\x05\x16\x07",
		"other/job.YML":            "\ufeffkind: Job\r\n",
	} {
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o755))
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	}
	for link, target := range map[string]string{
		"link": "mount", "mount/..data": "..2026_01", "mount/pod.yaml": "..data/pod.yaml", "mount/self": ".", "mount/sub": "../other",
	} {
		require.NoError(t, os.Symlink(target, link))
	}
	docs, err := manifest.Read(t.Context(), "link", nil)
	require.NoError(t, err)
	text, err := manifest.Join(docs)
	require.NoError(t, err)
	require.Equal(t, "kind: Pod\n---\nkind: Job\n", string(text))
}

func TestStandardInputInUTF16(t *testing.T) {
	wide := "\xff\xfe" + strings.Join(strings.Split("%YAML 1.1\r\n---\r\nkind: Pod\r\n---\r\nkind: Job\r\n", ""), "\x00") + "\x00"
	docs, err := manifest.Read(t.Context(), "-", strings.NewReader(wide))
	require.NoError(t, err)
	var kinds []string
	for _, d := range docs {
		for _, o := range d.Objects() {
			kinds = append(kinds, o.Kind())
		}
	}
	require.Equal(t, []string{"Pod", "Job"}, kinds)
}
