package local

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler/boltstore"
	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// openScheduler starts the scheduler on the server, and returns when it has loaded the jobs.
func (l *local) openScheduler(ctx context.Context, server *grpc.Server) (stop func(), err error) {
	dir, log := l.dir, l.log
	if err := atomicfile.MakeDirectory(localservice.JobsMarks(dir), 0o700); err != nil {
		return nil, err
	}
	store, err := boltstore.Open(localservice.JobsData(dir))
	if err != nil {
		return nil, err
	}
	if l.test != nil {
		store.SkipSync()
	}
	s := scheduler.New(&markingStore{Store: store, dir: dir}, scheduler.Options{Clock: l.test.Clock(), Log: log, Notes: store})
	s.Register(server, store)

	ctx, cancel := context.WithCancel(ctx)
	loading, failed := context.WithCancelCause(ctx)
	defer failed(nil)
	var running sync.WaitGroup
	running.Go(func() {
		pauses := backoff.Doubling{First: time.Second, Longest: time.Minute}
		for ctx.Err() == nil {
			if err := s.Run(ctx); err != nil {
				failed(err)
				log.Error("the scheduler has stopped", "error", err)
				_ = pauses.Wait(ctx) // the loop checks ctx
			}
		}
	})
	stop = func() {
		cancel()
		running.Wait()
		if err := store.Close(); err != nil {
			log.Error("close the file of the jobs", "error", err)
		}
	}
	if s.WaitReady(loading) != nil {
		stop()
		return nil, context.Cause(loading)
	}
	l.scheduler.Store(s)
	l.jobs.Store(store)
	return stop, nil
}

// markingStore keeps the files of localservice.JobsMarks, by which a sidecar knows whether it must connect.
type markingStore struct {
	*boltstore.Store
	dir    string
	marked map[app]bool
}

type app struct{ namespace, id string }

// Load implements scheduler.Store.
func (s *markingStore) Load(ctx context.Context, visit func(key, value []byte) error) error {
	s.marked = make(map[app]bool)
	err := s.Store.Load(ctx, func(key, value []byte) error {
		_ = s.mark(string(key)) // with a full disk, the user must still be able to delete jobs
		return visit(key, value)
	})
	if err != nil {
		return err
	}
	current := make(map[string]bool, len(s.marked))
	for a := range s.marked {
		current[localservice.JobsMark(s.dir, a.namespace, a.id)] = true
	}
	marks := localservice.JobsMarks(s.dir)
	entries, _ := os.ReadDir(marks) // an outdated mark only costs its sidecar a connection
	for _, e := range entries {
		if path := filepath.Join(marks, e.Name()); !current[path] {
			_ = os.Remove(path)
		}
	}
	return nil
}

// Apply implements scheduler.Store.
func (s *markingStore) Apply(ctx context.Context, changes []scheduler.Change) error {
	for _, c := range changes {
		if c.Value == nil {
			continue
		}
		if err := s.mark(c.Key); err != nil {
			return cmp.Or(s.CheckFiles(), fmt.Errorf("%w, or cannot be written: %w", scheduler.ErrFull, err))
		}
	}
	return s.Store.Apply(ctx, changes)
}

// mark creates the file for the app of a job or a delayed event. Reminders need none, because hosts of actors always connect.
func (s *markingStore) mark(text string) error {
	key, err := schedulerapi.ParseKey(text)
	a := app{key.Namespace, key.AppID}
	publisher, isEvent := delayedevent.AppOf(key)
	if isEvent {
		a.id = publisher
	}
	if err != nil || key.ActorType != "" && !isEvent || s.marked[a] {
		return nil //nolint:nilerr // the scheduler judges the keys
	}
	if path := localservice.JobsMark(s.dir, a.namespace, a.id); !localservice.HasJobs(s.dir, a.namespace, a.id) {
		if err := atomicfile.WriteFile(path, nil, 0o600); err != nil {
			return err
		}
	}
	s.marked[a] = true
	return nil
}
