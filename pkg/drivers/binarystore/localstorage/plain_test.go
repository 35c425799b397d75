package localstorage_test

import (
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/binarystoretest"
)

const files = binarystoretest.StoreName

func TestADirectoryOfDaprsDriver(t *testing.T) {
	root := t.TempDir()
	want := make(map[string][]byte)
	for _, name := range []string{"uploads/images/a.png", "uploads/b", "uploads.txt", "uploads2/c", "v1/uploads/d.txt", "v1/ab/e", "v1/f", "z"} {
		plant(t, root, name, name)
		want[name] = []byte(name)
	}
	s := open(t, root)
	for name, content := range want {
		s.Has(t, name, content)
		err := s.Set(t.Context(), binarystore.Upload{Store: files, Name: name, Content: strings.NewReader("new")})
		require.Equal(t, http.StatusConflict, binarystoretest.Status(err), name)
	}
	for _, name := range []string{"uploads", "z/below", strings.Repeat("n", 300)} {
		s.Has(t, name, nil)
		require.Equal(t, http.StatusNotFound, binarystoretest.Status(s.Delete(t.Context(), files, name)), name)
		require.NoError(t, s.Put(t.Context(), name, strings.NewReader("ours")))
		want[name] = []byte("ours")
	}
	for _, prefix := range []string{"", "up", "uploads/", "uploads/images/a", "v1/", "z"} {
		s.Lists(t, prefix, 1, want)
		s.Lists(t, prefix, 100, want)
	}
	prefixed := binarystoretest.Open(t, typ, map[string]string{"rootPath": root, "prefix": "uploads"})
	prefixed.Has(t, "images/a.png", want["uploads/images/a.png"])
	require.Equal(t, "a.png", prefixed.Request(http.MethodGet, "images/a.png", "Range", "bytes=-5").Body.String())
	prefixed.Lists(t, "", 1, map[string][]byte{"images/a.png": want["uploads/images/a.png"], "b": want["uploads/b"]})

	require.NoError(t, prefixed.Put(t.Context(), "b", strings.NewReader("replaced")))
	prefixed.Has(t, "b", []byte("replaced"))
	require.FileExists(t, filepath.Join(root, hashed("uploads/b")), "older sidecars read only this file")
	require.NoFileExists(t, filepath.Join(root, "uploads", "b"), "it would return when an older sidecar deletes the new file")
	require.NoError(t, prefixed.Delete(t.Context(), files, "images/a.png"))
	prefixed.Lists(t, "", 1, map[string][]byte{"b": []byte("replaced")})
}

func TestOurFormatTakesPrecedence(t *testing.T) {
	root := t.TempDir()
	plant(t, root, "a", "of Dapr")
	plant(t, root, hashed("a"), "a\nours")
	s := open(t, root)
	s.Has(t, "a", []byte("ours"))
	s.Lists(t, "", 1, map[string][]byte{"a": []byte("ours")})
	require.NoError(t, s.Delete(t.Context(), files, "a"))
	s.Has(t, "a", nil)
}

func TestAListingFindsAPlainFileThatIsReplacedMeanwhile(t *testing.T) {
	root := t.TempDir()
	for _, name := range []string{"x", "y", "z"} {
		plant(t, root, name, "")
	}
	s := open(t, root)
	first, err := s.List(t.Context(), binarystore.Listing{Store: files, PageSize: 1})
	require.NoError(t, err)
	require.NoError(t, s.Put(t.Context(), "z", strings.NewReader("new")))
	rest, err := s.List(t.Context(), binarystore.Listing{Store: files, Token: first.Next})
	require.NoError(t, err)
	require.Contains(t, rest.Files, binarystore.Entry{Name: "z", Size: 3})
}

func TestNoNameReachesTheFilesOfOurFormat(t *testing.T) {
	root := t.TempDir()
	s, inner := open(t, root), open(t, filepath.Join(root, "inner"))
	for _, store := range []binarystoretest.Store{s, inner} {
		require.NoError(t, store.Put(t.Context(), "a", strings.NewReader("text")))
	}
	plant(t, root, "v1/uploads/running.part", "half")
	s.Lists(t, "", 10, map[string][]byte{"a": []byte("text")})
	for _, name := range []string{hashed("a"), "inner/" + hashed("a"), "v1/uploads/running.part"} {
		s.Has(t, name, nil)
		require.NoError(t, s.Put(t.Context(), name, strings.NewReader("other")))
		require.NoError(t, s.Delete(t.Context(), files, name))
		require.FileExists(t, filepath.Join(root, name))
	}
}

func TestNoLinkLeavesTheRoot(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("links and backslashes in names need Unix")
	}
	root, outside := t.TempDir(), t.TempDir()
	plant(t, outside, "secret", "text")
	require.NoError(t, os.Symlink(outside, filepath.Join(root, "directory")))
	require.NoError(t, os.Symlink(filepath.Join(outside, "secret"), filepath.Join(root, "file")))
	plant(t, root, `back\slash`, "text")
	s := open(t, root)
	for _, name := range []string{"directory/secret", "file"} {
		_, err := s.Get(t.Context(), files, name)
		require.Error(t, err, name)
		require.Error(t, s.Delete(t.Context(), files, name), name)
	}
	require.FileExists(t, filepath.Join(outside, "secret"))
	sizes, warnings := s.Sizes(t, "", 10)
	require.Empty(t, sizes)
	require.Regexp(t, `"directory".* link .*\n.*"file".* link .*\n.*rename it.*back\\\\slash`, strings.Join(warnings, "\n"))
}
