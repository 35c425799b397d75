package sidecar

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/filelock"
)

// reminderScope keeps apart the timers and reminders of two projects that have the same app id and different stores,
// because all projects of a machine share the local scheduler. The store with which the app id runs first has no
// scope, so it has the reminders of earlier releases, too.
func (s *Sidecar) reminderScope(ctx context.Context) (string, error) {
	var id string
	var err error
	each(s.blocks, func(b *state.Block) { id, err = b.ActorStoreID(ctx) })
	if err != nil {
		return "", err
	}
	scope, err := s.scopeOf(id)
	if err != nil {
		return "", err
	}
	s.announceStore(id)
	if scope == "" {
		return "", nil
	}
	s.log.Info(fmt.Sprintf("the app id %s has run with another state store for actors. "+
		"The timers and reminders of this store have %s in their names in `dapr scheduler list`", s.o.AppID, scope))
	return scope, nil
}

// scopeOf returns the scope of the store with an ID. A store without an ID has never run, so it has no reminders, unless it
// will be the first store.
func (s *Sidecar) scopeOf(id string) (string, error) {
	first, err := firstStore(s.firstStorePath(), id)
	if err != nil {
		return "", fmt.Errorf("note which state store has the app's reminders: %w", err)
	}
	if first == id {
		return "", nil
	}
	const unusedID = "00000000" // as long as a real one, for the limit of keys
	return schedulerapi.StoreScope(cmp.Or(id, unusedID)), nil
}

func (s *Sidecar) firstStorePath() string {
	mark := localservice.JobsMark(s.o.LocalService, cmp.Or(s.o.Namespace, "default"), s.o.AppID)
	return filepath.Join(filepath.Dir(localservice.JobsData(s.o.LocalService)), "stores-v1", filepath.Base(mark))
}

// firstStore returns the id in a file. It writes its own if there is none, unless that is empty.
func firstStore(path, own string) (first string, err error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return "", err
	}
	release, err := filelock.Acquire(path + ".lock")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, release()) }()
	known, err := atomicfile.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		if own == "" {
			return "", nil
		}
		return own, atomicfile.WriteFile(path, []byte(own), 0o600)
	}
	return string(known), err
}

// announceStore tells the registry the id of the store, and warns if a replica of the app has another one.
func (s *Sidecar) announceStore(id string) {
	if s.registration == nil {
		return
	}
	if err := s.registration.SetActorStore(id); err != nil {
		s.log.Warn("`dapr doctor` does not know this app's state store: " + err.Error())
	}
	running, _ := instances.List(s.registry()) // "dapr doctor" reports a registry that cannot be read
	self := instances.Instance{AppID: s.o.AppID, Namespace: s.o.Namespace, ActorStore: id}
	for _, other := range running {
		if self.SplitsActorsWith(other) {
			s.log.Warn(fmt.Sprintf("process %d also runs the app id %s, but with another state store for actors, so actors and workflows "+
				"may land in either store: stop one of the two, or give it another app id", other.PID, s.o.AppID))
		}
	}
}
