package doctor

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
)

func TestFileOfTheJobs(t *testing.T) {
	m := healthy(t)
	path := localservice.JobsData(m.Layout.LocalService())
	require.Empty(t, of(t, m, "jobs"))
	require.NoFileExists(t, path)
	expect := func(level Level, text string) {
		t.Helper()
		found, err := checkJobs(t.Context(), m)
		require.NoError(t, err)
		require.Len(t, found, 1)
		require.Equal(t, level, found[0].Level)
		require.Contains(t, found[0].Found, text)
	}

	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	store, err := bbolt.Open(path, 0o600, nil)
	require.NoError(t, err)
	require.NoError(t, store.Update(func(tx *bbolt.Tx) error {
		b, err := tx.CreateBucket([]byte("jobs-v1"))
		require.NoError(t, err)
		return b.Put([]byte("a"), []byte("b"))
	}))
	expect(OK, "the scheduler has opened")
	require.NoError(t, store.Close())
	expect(OK, "jobs and reminders: 1")

	content, err := os.ReadFile(path)
	require.NoError(t, err)
	for _, intact := range []int{2 * os.Getpagesize(), 0} {
		copy(content[intact:], bytes.Repeat([]byte{0x55}, len(content)))
		require.NoError(t, os.WriteFile(path, content, 0o600))
		expect(Error, "cannot be read")
	}
}
