package inmemory_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/binarystoretest"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/inmemory"
)

const typ = "binarystore.in-memory"

func init() { binarystore.Drivers.Register(typ, inmemory.New) }

func TestSuite(t *testing.T) { binarystoretest.Run(t, typ, nil) }

func TestCapacity(t *testing.T) {
	s := binarystoretest.Open(t, typ, map[string]string{"maxTotalSize": "6Mi"})
	put := func(name string, size int, end ...io.Reader) int {
		content := append([]io.Reader{strings.NewReader(strings.Repeat("x", size))}, end...)
		return binarystoretest.Status(s.Put(t.Context(), name, io.MultiReader(content...)))
	}
	require.Equal(t, http.StatusRequestEntityTooLarge, put("a", 4<<20+1))
	require.Equal(t, http.StatusBadRequest, put("a", 4<<20, iotest.ErrReader(io.ErrUnexpectedEOF)))
	require.Equal(t, http.StatusOK, put("a", 4<<20), "failed uploads take no room")
	require.Equal(t, http.StatusInsufficientStorage, put("a", 3<<20), "the old content counts until it is replaced")
	require.Equal(t, http.StatusOK, put("a", 2<<20))
	require.Equal(t, http.StatusOK, put("b", 4<<20))
	require.Equal(t, http.StatusInsufficientStorage, put("c", 1))
	require.NoError(t, s.Delete(t.Context(), binarystoretest.StoreName, "a"))
	require.Equal(t, http.StatusOK, put("c", 2<<20))
}

func TestWrongSettings(t *testing.T) {
	for name, values := range map[string][]string{"maxSize": {"0", "-1", "big"}, "maxTotalSize": {"0"}, "prefix": {"/a", "/", "a/../b"}} {
		for _, value := range values {
			_, err := binarystoretest.TryOpen(t, nil, typ, map[string]string{name: value})
			require.ErrorContains(t, err, name, value)
		}
	}
}
