package boltstore

import (
	"context"

	"go.etcd.io/bbolt"

	"github.com/hyperdapr/dapr/pkg/internal/jobs/recovery"
	"github.com/hyperdapr/dapr/pkg/system/boltfile"
)

// notesBucket is missing in the files of earlier releases.
const notesBucket = "notes-v1"

var _ recovery.Notes = (*Store)(nil)

// Note returns a text that SetNote has stored, or "".
func (s *Store) Note(_ context.Context, key string) (value string, err error) {
	err = boltfile.Guard(func() error {
		return s.db.View(func(tx *bbolt.Tx) error {
			if b := tx.Bucket([]byte(notesBucket)); b != nil {
				value = string(b.Get([]byte(key)))
			}
			return nil
		})
	})
	return value, s.explain(err)
}

// SetNote stores a short text beside the jobs.
func (s *Store) SetNote(_ context.Context, key, value string) error {
	return s.explain(boltfile.Guard(func() error {
		return s.db.Update(func(tx *bbolt.Tx) error { return putNote(tx, key, value) })
	}))
}

func putNote(tx *bbolt.Tx, key, value string) error {
	b, err := tx.CreateBucketIfNotExists([]byte(notesBucket))
	if err != nil {
		return err
	}
	return b.Put([]byte(key), []byte(value))
}
