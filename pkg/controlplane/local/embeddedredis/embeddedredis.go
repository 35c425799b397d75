// Package embeddedredis is a Redis-compatible server for development. It keeps its data in memory,
// and syncs each change to a journal before it responds.
//
// miniredis has the protocol, Lua and most commands. This package adds what a server that keeps
// its data needs, and replaces the parts that miniredis cannot save or that are slow with much data:
//
//   - Streams: miniredis scans all pending entries for each XPENDING, has no exclusive ranges
//     there, and counts XCLAIM JUSTID as a delivery.
//   - Expiry: miniredis sorts all keys before each command.
//   - HyperLogLogs, which miniredis cannot export.
//   - Transactions, because miniredis would run their commands past the journal.
package embeddedredis

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alicebob/miniredis/v2/server"

	"github.com/hyperdapr/dapr/pkg/controlplane/local/groupsync"
	"github.com/hyperdapr/dapr/pkg/system/fileguard"
)

// Server is a running embedded Redis.
type Server struct {
	listener net.Listener
	// front has the clients' connections. Their commands run one after the other, as in Redis.
	front                  *server.Server
	log                    *slog.Logger
	now                    func() time.Time
	closing                chan struct{}
	accepting, maintaining sync.WaitGroup

	// responses is nil if they do not wait for the disk.
	responses *groupsync.Group
	syncFile  func(*os.File) error
	// syncing is held, before mu, while the journal is synced or replaced.
	syncing sync.Mutex
	// written counts the records that the journal has got, and synced those that are on the disk.
	written atomic.Uint64
	synced  uint64

	mu      sync.Mutex
	data    *database
	journal *journal
	// changed is closed at the next change.
	changed chan struct{}
}

// Options has what differs in tests. The zero value is for everyday use.
type Options struct {
	Limits
	// Now is the clock by which keys expire. nil means time.Now.
	Now func() time.Time
	// NoSync responds before a change is on the disk. The change outlives the process, but not a power failure.
	NoSync bool
	// SyncFile replaces (*os.File).Sync for the journal, unless it is nil.
	SyncFile func(*os.File) error
}

// Start loads the data of the journal file, which need not exist, and serves the clients of the
// listener. It closes the listener if it fails.
func Start(l net.Listener, file string, log *slog.Logger, o Options) (*Server, error) {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.SyncFile == nil {
		o.SyncFile = (*os.File).Sync
	}
	data, err := newDatabase(Limits{Data: cmp.Or(o.Data, defaultData), History: cmp.Or(o.History, defaultHistory)})
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	s := &Server{listener: l, front: server.NewServerConn(), log: log, now: o.Now, syncFile: o.SyncFile, closing: make(chan struct{}), data: data, changed: make(chan struct{})}
	if !o.NoSync {
		s.responses = groupsync.New(s.sync, log)
	}
	if err := s.load(file); err != nil {
		data.close()
		return nil, errors.Join(fmt.Errorf("load the data of the embedded Redis: %w", err), l.Close())
	}
	s.front.SetPreHook(s.serve)
	s.maintaining.Go(s.maintain)
	s.accepting.Go(s.accept)
	return s, nil
}

// accept serves new clients until the listener is closed. Other errors pass, such as a lack of file descriptors.
func (s *Server) accept() {
	for {
		conn, err := s.listener.Accept()
		switch {
		case err == nil && s.responses != nil:
			s.front.ServeConn(s.responses.Wrap(conn))
		case err == nil:
			s.front.ServeConn(conn)
		case errors.Is(err, net.ErrClosed):
			return
		default:
			s.log.Warn("the embedded Redis cannot accept a connection", "error", err)
			select {
			case <-s.closing:
				return
			case <-time.After(time.Second):
			}
		}
	}
}

// Clients returns the number of connected clients.
func (s *Server) Clients() int { return s.front.ClientsLen() }

// CheckFiles returns an error if the journal was deleted or replaced. The server then takes no writes.
func (s *Server) CheckFiles() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.journal.guard.Check()
}

// Flush removes all keys of all databases.
func (s *Server) Flush() error {
	if reply, _ := s.execute(func() string { return s.data.run(new(caller), []string{"FLUSHALL"}) }); reply != ok {
		return fmt.Errorf("empty the embedded Redis: %q", reply)
	}
	return nil
}

// Set writes strings into database 0, all or none. There is at least one.
func (s *Server) Set(values map[string]string) error {
	command := []string{"MSET"}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		command = append(command, key, values[key])
	}
	if reply, _ := s.execute(func() string { return s.data.run(new(caller), command) }); reply != ok {
		return fmt.Errorf("write to the embedded Redis: %q", reply)
	}
	return nil
}

// Close closes the listener and all connections. The data stays in the journal.
func (s *Server) Close() error {
	err := s.listener.Close()
	close(s.closing)
	s.accepting.Wait()
	s.front.Close()
	if s.responses != nil {
		s.responses.Wait()
	}
	s.maintaining.Wait()
	s.data.close()
	return errors.Join(err, s.journal.close())
}

func (s *Server) load(file string) (err error) {
	s.data.admitted = true // what was saved opens whole, whatever the limits are
	if isVersion1(file) {
		if err := s.data.loadVersion1(file, s.log); err != nil {
			return err
		}
		s.journal = &journal{path: file}
		err = s.journal.replace(s.data.snapshot)
	} else {
		s.journal, err = openJournal(file, s.data.replay)
	}
	s.data.admitted = false
	s.data.measure()
	return err
}

// execute runs what a client has asked for, and saves its changes as one record. The channel is
// closed at the next change.
func (s *Server) execute(run func() string) (reply string, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.data.setTime(s.now().UnixMilli())
	s.data.expire()
	s.data.unwritable = s.explain(s.save())
	reply = run()
	if len(s.data.changes) == 0 {
		return reply, s.changed
	}
	if err := s.save(); err != nil {
		s.log.Error("the embedded Redis cannot save a change", "error", err)
		reply = encode(s.explain(err), false)
	}
	return reply, s.changed
}

// explain returns what clients are told about an error of the journal.
func (s *Server) explain(err error) error {
	switch {
	case err == nil:
		return nil
	case fileguard.IsLost(err):
		return fmt.Errorf("MISCONF the embedded Redis cannot save changes, because %w", err)
	}
	return fmt.Errorf("MISCONF the embedded Redis cannot write to its journal: is the disk full? Free some space in %s: %w", filepath.Dir(s.journal.path), err)
}

// save writes the changes to the journal, after those that it could not write before, and tells
// waiting clients and subscribers.
func (s *Server) save() error {
	if len(s.data.changes) == 0 {
		return s.journal.flush()
	}
	s.journal.add(record{s.data.now, s.data.changes})
	s.data.changes = nil
	err := s.journal.flush()
	s.written.Add(1)
	s.data.publishEvents()
	close(s.changed)
	s.changed = make(chan struct{})
	return err
}

// maintain expires keys, trims streams and shortens the journal, also while no command arrives.
func (s *Server) maintain() {
	ticker := time.NewTicker(500 * time.Millisecond)
	defer ticker.Stop()
	most := 0 // the largest size of the data since memory was last returned
	for {
		select {
		case <-s.closing:
			return
		case <-ticker.C:
		}
		size := 0
		s.execute(func() string {
			s.data.measure()
			most = max(most, s.data.size())
			s.data.trim()
			size = s.data.size()
			return ""
		})
		s.compact()
		if most-size > max(size/2, 8<<20) { // Go would keep the memory for minutes
			debug.FreeOSMemory()
			most = size
		}
	}
}

// compact replaces the journal with a snapshot if that is much shorter.
func (s *Server) compact() {
	s.syncing.Lock()
	defer s.syncing.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	size := int64(s.data.size())
	if s.journal.size <= 2*size+journalSlack+s.journal.excess || s.journal.guard.Check() != nil {
		return
	}
	if err := s.journal.replace(s.data.snapshot); err != nil {
		s.log.Error("the embedded Redis cannot shorten its journal", "error", err)
	}
	s.journal.excess = max(0, s.journal.size-2*size)
}
