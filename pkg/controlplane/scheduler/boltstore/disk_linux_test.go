package boltstore_test

import (
	"bytes"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/boltstore"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/storetest"
	"github.com/hyperdapr/dapr/test/helpers/smalldisk"
)

// smallDisk returns a directory on a disk of its own, and a function that fills the disk with another file.
func smallDisk(t *testing.T) (dir string, fill func() (makeRoom func())) {
	t.Helper()
	dir = smalldisk.New(t, 16)
	return dir, func() func() { return smalldisk.Fill(t, dir) }
}

func TestSuiteOnASmallDisk(t *testing.T) {
	storetest.Run(t, func(t *testing.T) storetest.Subject {
		t.Helper()
		dir, fill := smallDisk(t)
		return storetest.Subject{Open: opener(t, dir), Fill: fill}
	})
}

func TestDeletesOnAFullDisk(t *testing.T) {
	dir, fill := smallDisk(t)
	store := opener(t, dir)()
	var puts, deletions []scheduler.Change
	for i := range scheduler.MaxBatchChanges {
		puts = append(puts, scheduler.Change{Key: strconv.Itoa(i), Value: bytes.Repeat([]byte{1}, 1000)})
		if i%2 == 0 { // so that every page must be copied
			deletions = append(deletions, scheduler.Change{Key: strconv.Itoa(i)})
		}
	}
	require.NoError(t, store.Apply(t.Context(), puts))
	fill()
	require.ErrorContains(t, store.Apply(t.Context(), puts), "free some space on that disk")
	require.NoError(t, store.Apply(t.Context(), deletions))
}

func TestCreatesNoHalfFileOnAFullDisk(t *testing.T) {
	dir, fill := smallDisk(t)
	makeRoom := fill()
	_, err := boltstore.Open(filepath.Join(dir, "data", "jobs.db"))
	require.ErrorIs(t, err, scheduler.ErrFull)
	makeRoom()
	opener(t, dir)()
}
