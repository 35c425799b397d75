package localstorage_test

import (
	"bytes"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/binarystoretest"
	"github.com/hyperdapr/dapr/test/helpers/smalldisk"
)

func TestFullDisk(t *testing.T) {
	root := smalldisk.New(t, 4)
	s := open(t, root)
	data := binarystoretest.Content(1, 3<<20)
	require.NoError(t, s.Put(t.Context(), "file", bytes.NewReader(data)))
	err := s.Put(t.Context(), "file", bytes.NewReader(binarystoretest.Content(2, 3<<20)))
	require.Equal(t, http.StatusInsufficientStorage, binarystoretest.Status(err), err)
	s.Has(t, "file", data)
	require.Empty(t, uploads(t, root))
}
