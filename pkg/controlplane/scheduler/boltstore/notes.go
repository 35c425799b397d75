package boltstore

import (
	"bytes"
	"context"

	"go.etcd.io/bbolt"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/boltfile"
)

// notesBucket is missing in the files of earlier releases.
const notesBucket = "notes-v1"

var (
	_ schedulerapi.Notes = (*Store)(nil)
	_ scheduler.Notes    = (*Store)(nil)
)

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

// Notes returns the texts whose keys have a prefix, by key.
func (s *Store) Notes(_ context.Context, prefix string) (notes map[string]string, err error) {
	err = boltfile.Guard(func() error {
		return s.db.View(func(tx *bbolt.Tx) error {
			notes = notesWith(tx, prefix)
			return nil
		})
	})
	return notes, s.explain(err)
}

// DeleteNotes deletes the notes whose keys have a prefix.
func (s *Store) DeleteNotes(_ context.Context, prefix string) error {
	return s.explain(s.write(func(tx *bbolt.Tx) error {
		for key := range notesWith(tx, prefix) {
			if err := tx.Bucket([]byte(notesBucket)).Delete([]byte(key)); err != nil {
				return err
			}
		}
		return nil
	}))
}

func notesWith(tx *bbolt.Tx, prefix string) map[string]string {
	notes := map[string]string{}
	if b := tx.Bucket([]byte(notesBucket)); b != nil {
		cursor := b.Cursor()
		for key, value := cursor.Seek([]byte(prefix)); key != nil && bytes.HasPrefix(key, []byte(prefix)); key, value = cursor.Next() {
			notes[string(key)] = string(value)
		}
	}
	return notes
}

// SetNote stores a short text beside the jobs.
func (s *Store) SetNote(_ context.Context, key, value string) error {
	return s.explain(s.write(func(tx *bbolt.Tx) error { return putNote(tx, key, value) }))
}

func putNote(tx *bbolt.Tx, key, value string) error {
	b, err := tx.CreateBucketIfNotExists([]byte(notesBucket))
	if err != nil {
		return err
	}
	return b.Put([]byte(key), []byte(value))
}
