package boltstore_test

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/boltstore"
	"github.com/hyperdapr/dapr/pkg/system/guardtest"
)

func TestLostFiles(t *testing.T) {
	guardtest.Run(t, guardtest.Subject{Data: "jobs.db", NoticesOverwriting: true, Open: func(t *testing.T, directory string) guardtest.Store {
		t.Helper()
		s, err := boltstore.Open(filepath.Join(directory, "jobs.db"))
		require.NoError(t, err)
		s.SkipSync()
		return guardtest.Store{
			Write: func(key string) error {
				err := s.Apply(t.Context(), []scheduler.Change{{Key: key, Value: []byte{1}}})
				require.Equal(t, err, s.SetNote(t.Context(), key, "text"), "notes fail as jobs do")
				return err
			},
			Has: func(key string) (has bool) {
				require.NoError(t, s.Load(t.Context(), func(stored, _ []byte) error {
					has = has || string(stored) == key
					return nil
				}))
				return has
			},
			Close: func() { require.NoError(t, s.Close()) },
		}
	}})
}
