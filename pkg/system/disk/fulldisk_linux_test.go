package disk_test

import (
	"context"
	"io"
	"os"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/system/disk"
	"github.com/hyperdapr/dapr/test/helpers/smalldisk"
)

func TestCheckAndExplain(t *testing.T) {
	dir := smalldisk.New(t, 2)
	full := "the disk of " + dir + " is full; free some space there"
	require.NoError(t, disk.Check(dir, disk.Room))
	require.NoError(t, disk.Check(dir+"/missing", disk.Room))
	require.EqualError(t, disk.Check(dir, 3<<20), full)
	require.Equal(t, io.EOF, disk.Explain(dir, io.EOF))
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)

	smalldisk.Fill(t, dir)
	require.EqualError(t, disk.Check(dir, 0), full, "only a write shows it")
	require.NoError(t, disk.Explain(dir, nil))
	err = disk.Explain(dir, io.EOF)
	require.EqualError(t, err, full+": EOF")
	require.True(t, disk.IsFull(err))
}

func TestRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		results := []error{syscall.ENOSPC, syscall.EDQUOT, io.EOF}
		var reported []error
		err := disk.Retry(t.Context(), func() error {
			next := results[0]
			results = results[1:]
			return next
		}, func(err error) { reported = append(reported, err) })
		require.Equal(t, io.EOF, err)
		require.Equal(t, []error{syscall.ENOSPC}, reported)

		ctx, cancel := context.WithCancel(t.Context())
		require.ErrorIs(t, disk.Retry(ctx, func() error { return syscall.ENOSPC }, func(error) { cancel() }), syscall.ENOSPC)
	})
}
