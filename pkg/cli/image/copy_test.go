package image_test

import (
	"archive/tar"
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/image"
	"github.com/hyperdapr/dapr/pkg/system/version"
)

func saved(tb testing.TB, version string) []byte {
	tb.Helper()
	img, err := mutate.Config(empty.Image, v1.Config{Labels: map[string]string{"org.opencontainers.image.version": version}})
	require.NoError(tb, err)
	ref, err := image.Reference("registry.example.com", false)
	require.NoError(tb, err)
	var b bytes.Buffer
	require.NoError(tb, image.Save(&b, []name.Tag{ref}, mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: img}), ""))
	return b.Bytes()
}

// withFile returns an archive that begins with a file of the given size.
func withFile(tb testing.TB, name, content string, size int64) []byte {
	tb.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	require.NoError(tb, w.WriteHeader(&tar.Header{Name: name, Size: size}))
	_, err := w.Write([]byte(content))
	require.NoError(tb, err)
	return append(b.Bytes(), make([]byte, 2048)...)
}

func TestUnpack(t *testing.T) {
	good := saved(t, version.Version())
	_, err := image.Unpack(bytes.NewReader(good), t.TempDir())
	require.NoError(t, err)

	for want, archive := range map[string][]byte{
		`the image has version "0.9.0"`: saved(t, "0.9.0"),
		"has another digest":            bytes.Replace(good, []byte("Labels"), []byte("Lapels"), 1),
		"unexpected EOF":                good[:600],
		"no archive of an image":        []byte("text"),
		"it has no image":               withFile(t, "index.json", "{}", 2),
		"it has no index.json":          withFile(t, "../index.json", "{}", 2),
		"more than 1024 MiB":            withFile(t, "index.json", "", 2<<30),
	} {
		parent := t.TempDir()
		_, err := image.Unpack(bytes.NewReader(archive), filepath.Join(parent, "image"))
		require.ErrorContains(t, err, want)
		written, err := os.ReadDir(parent)
		require.NoError(t, err)
		require.Len(t, written, 1, "nothing is written outside the directory")
	}
}

func FuzzUnpack(f *testing.F) {
	f.Add(saved(f, version.Version()))
	f.Add(withFile(f, "index.json", `{"manifests":[{}]}`, 18))
	f.Fuzz(func(t *testing.T, archive []byte) {
		if index, err := image.Unpack(bytes.NewReader(archive), t.TempDir()); err == nil {
			_, err = image.Architectures(index)
			require.NoError(t, err)
		}
	})
}
