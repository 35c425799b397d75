package etcdstore

import (
	"context"
	"fmt"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

const (
	noteKeys = "notes/"
	// forcedNote exists from the first start with a forced new cluster until the next normal one.
	forcedNote = "forced"
)

var (
	_ schedulerapi.Notes = (*Store)(nil)
	_ scheduler.Notes    = (*Store)(nil)
)

// Note returns a text that SetNote has stored, or "". It works while this scheduler leads.
func (s *Store) Note(ctx context.Context, key string) (string, error) {
	session := s.leading.Load()
	if session == nil {
		return "", scheduler.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	response, err := session.client.Get(ctx, s.prefix+noteKeys+key)
	if err != nil {
		return "", fmt.Errorf("read from etcd: %w", err)
	}
	if len(response.Kvs) == 0 {
		return "", nil
	}
	return string(response.Kvs[0].Value), nil
}

// Notes returns the texts whose keys have a prefix, by key. It works while this scheduler leads.
func (s *Store) Notes(ctx context.Context, prefix string) (map[string]string, error) {
	session := s.leading.Load()
	if session == nil {
		return nil, scheduler.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	response, err := session.client.Get(ctx, s.prefix+noteKeys+prefix, clientv3.WithPrefix())
	if err != nil {
		return nil, fmt.Errorf("read from etcd: %w", err)
	}
	notes := make(map[string]string, len(response.Kvs))
	for _, kv := range response.Kvs {
		notes[strings.TrimPrefix(string(kv.Key), s.prefix+noteKeys)] = string(kv.Value)
	}
	return notes, nil
}

// SetNote stores a short text beside the jobs. It works while this scheduler leads.
func (s *Store) SetNote(ctx context.Context, key, value string) error {
	session := s.leading.Load()
	if session == nil {
		return scheduler.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if _, err := session.client.Put(ctx, s.prefix+noteKeys+key, value); err != nil {
		return fmt.Errorf("write to etcd: %w", err)
	}
	return nil
}

// DeleteNotes deletes the notes whose keys have a prefix. It works while this scheduler leads.
func (s *Store) DeleteNotes(ctx context.Context, prefix string) error {
	session := s.leading.Load()
	if session == nil {
		return scheduler.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if _, err := session.client.Delete(ctx, s.prefix+noteKeys+prefix, clientv3.WithPrefix()); err != nil {
		return fmt.Errorf("write to etcd: %w", err)
	}
	return nil
}

// MarkForced is MarkNew for the first of several starts in a row that force a new cluster. The later ones lose nothing,
// because such a cluster takes no members. Call it before Campaign, at every start.
func (s *Store) MarkForced(ctx context.Context, client *clientv3.Client, forced bool) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	key := s.prefix + noteKeys + forcedNote
	change := clientv3.OpDelete(key)
	if forced {
		if err := s.claim(ctx, client); err != nil { // in empty data, the notes would look like another program's keys
			return err
		}
		first := clientv3.Compare(clientv3.CreateRevision(key), "=", 0)
		change = clientv3.OpTxn([]clientv3.Cmp{first}, []clientv3.Op{clientv3.OpPut(key, "true"), s.createdNow()}, nil)
	}
	_, err := client.Do(ctx, change)
	return err
}

// MarkNew notes that the data may lack jobs from before now. Call it before Campaign.
func (s *Store) MarkNew(ctx context.Context, client *clientv3.Client) error {
	_, err := client.Do(ctx, s.createdNow())
	return err
}

func (s *Store) createdNow() clientv3.Op {
	now := schedulerapi.NoteNow()
	return clientv3.OpTxn(nil, []clientv3.Op{
		clientv3.OpPut(s.prefix+noteKeys+schedulerapi.CreatedNote, now), clientv3.OpPut(s.prefix+noteKeys+schedulerapi.RestoredNote, now),
	}, nil)
}
