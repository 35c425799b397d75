package fulldisk_test

import (
	"context"
	"io"
	"os"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/internal/system/fulldisk"
	"github.com/hyperdapr/dapr/test/helpers/smalldisk"
)

func TestCheckAndExplain(t *testing.T) {
	folder := smalldisk.New(t, 2)
	full := "the disk of " + folder + " is full; free some space there"
	require.NoError(t, fulldisk.Check(folder, fulldisk.Room))
	require.NoError(t, fulldisk.Check(folder+"/missing", fulldisk.Room))
	require.EqualError(t, fulldisk.Check(folder, 3<<20), full)
	require.Equal(t, io.EOF, fulldisk.Explain(folder, io.EOF))
	left, err := os.ReadDir(folder)
	require.NoError(t, err)
	require.Empty(t, left)

	smalldisk.Fill(t, folder)
	require.EqualError(t, fulldisk.Check(folder, 0), full, "only a write shows it")
	require.NoError(t, fulldisk.Explain(folder, nil))
	err = fulldisk.Explain(folder, io.EOF)
	require.EqualError(t, err, full+": EOF")
	require.True(t, fulldisk.Is(err))
}

func TestRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		results := []error{syscall.ENOSPC, syscall.EDQUOT, io.EOF}
		var reported []error
		err := fulldisk.Retry(t.Context(), func() error {
			next := results[0]
			results = results[1:]
			return next
		}, func(err error) { reported = append(reported, err) })
		require.Equal(t, io.EOF, err)
		require.Equal(t, []error{syscall.ENOSPC}, reported)

		ctx, cancel := context.WithCancel(t.Context())
		require.ErrorIs(t, fulldisk.Retry(ctx, func() error { return syscall.ENOSPC }, func(error) { cancel() }), syscall.ENOSPC)
	})
}
