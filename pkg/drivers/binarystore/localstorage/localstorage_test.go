package localstorage_test

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/binarystoretest"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/localstorage"
)

const typ = "binarystore.localstorage"

func init() { binarystore.Drivers.Register(typ, localstorage.New) }

func open(t *testing.T, root string) binarystoretest.Store {
	t.Helper()
	return binarystoretest.Open(t, typ, map[string]string{"rootPath": root})
}

func uploads(t *testing.T, root string) []string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(root, "v1", "uploads", "*"))
	require.NoError(t, err)
	return found
}

func TestSuite(t *testing.T) {
	root := t.TempDir()
	binarystoretest.Run(t, typ, map[string]string{"rootPath": root})
	require.Empty(t, uploads(t, root))
}

func TestFormatAndNothingBeforeTheFirstWrite(t *testing.T) {
	root := filepath.Join(t.TempDir(), "data", "files")
	s := open(t, root)
	s.Has(t, "abc", nil)
	require.Equal(t, http.StatusNotFound, binarystoretest.Status(s.Delete(t.Context(), binarystoretest.StoreName, "abc")))
	require.NoDirExists(t, filepath.Dir(root))

	require.NoError(t, s.Put(t.Context(), "abc", strings.NewReader("content")))
	path := filepath.Join(root, "v1", "ba", "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad")
	stored, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "abc\ncontent", string(stored))

	require.NoError(t, os.WriteFile(path, []byte("ab"), 0o600))
	_, err = s.Get(t.Context(), binarystoretest.StoreName, "abc")
	require.ErrorContains(t, err, "is damaged")
}

func TestOpeningRemovesOnlyAbandonedUploads(t *testing.T) {
	root := t.TempDir()
	content, send := io.Pipe()
	done := make(chan error, 1)
	first := open(t, root)
	go func() { done <- first.Put(t.Context(), "running", content) }()
	data := binarystoretest.Content(1, 3<<20)
	_, err := send.Write(data)
	require.NoError(t, err)
	running := uploads(t, root)
	require.Len(t, running, 2)
	for _, name := range []string{"a.part", "a.lock", "b.part", "c.lock"} {
		require.NoError(t, os.WriteFile(filepath.Join(root, "v1", "uploads", name), nil, 0o600))
	}

	second := open(t, root)
	require.Equal(t, running, uploads(t, root))
	require.NoError(t, send.Close())
	require.NoError(t, <-done)
	second.Has(t, "running", data)
}

func TestAMaxSizeOfZeroIsNoLimit(t *testing.T) {
	for maxSize, want := range map[string]int{"0": http.StatusOK, "0Mi": http.StatusOK, "": http.StatusRequestEntityTooLarge} {
		s := binarystoretest.Open(t, typ, map[string]string{"rootPath": t.TempDir(), "maxSize": maxSize})
		err := s.Set(t.Context(), binarystore.Upload{Store: files, Name: "a", Content: strings.NewReader("text"), Size: 1 << 50})
		require.Equal(t, want, binarystoretest.Status(err), maxSize)
	}
	_, err := binarystoretest.TryOpen(t, nil, typ, map[string]string{"rootPath": t.TempDir(), "maxSize": "-1"})
	require.ErrorContains(t, err, "maxSize")
}

func TestWrongRoot(t *testing.T) {
	for _, root := range []string{"", "localstorage.go"} {
		_, err := binarystoretest.TryOpen(t, nil, typ, map[string]string{"rootPath": root})
		require.ErrorContains(t, err, "rootPath")
	}
}
