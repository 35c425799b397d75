package testapi

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
)

// The steps of a reset.
const (
	// DrainPath begins a reset in a process, calls its Drainers, and responds with the sum of what they have found.
	DrainPath = "/reset/drain"
	// ListJobsPath responds with the JobNames of the local service.
	ListJobsPath = "/reset/list-jobs"
	// KeepJobsPath takes names. Until RestoreJobsPath is called, the drains of the local service put the jobs and
	// reminders with these names aside.
	KeepJobsPath = "/reset/keep-jobs"
	// RestoreJobsPath schedules them again, and responds with the names that it has found.
	RestoreJobsPath = "/reset/restore-jobs"
	// WipePath empties the stores and the broker of the local service.
	WipePath = "/reset/wipe"
	// ResumePath ends a reset in a process. It takes whether the reset has succeeded, and then clears the records.
	ResumePath = "/reset/resume"
)

// JobNames has the sorted names of what the apps have scheduled, without the timers of workflows and cron bindings.
type JobNames struct {
	Jobs      []string `json:"jobs"`
	Reminders []string `json:"reminders"`
}

// Drainer is a part of a process that holds something of a test in memory.
type Drainer interface {
	// Drain gives up what the part holds. It is called several times in a reset, and may block until ctx ends, but
	// does not wait for the app: a Prober reports what goes on. found counts what could have started new work.
	Drain(ctx context.Context) (found int, err error)
}

// HandleReset adds the routes for a reset. Call it before Serve.
func (m *Mode) HandleReset(parts ...Drainer) {
	Handle(m, DrainPath, func(ctx context.Context, _ struct{}) (found int, err error) {
		m.resetting.Store(true)
		m.endDelays()
		for _, part := range parts {
			n, failure := part.Drain(ctx)
			found, err = found+n, errors.Join(err, failure)
		}
		return found, err
	})
	Handle(m, ResumePath, func(_ context.Context, succeeded bool) (struct{}, error) {
		if succeeded {
			m.events.clear()
			m.calls.clear()
		}
		m.resetting.Store(false)
		return struct{}{}, nil
	})
}

// brokerFile has the URL of the broker that a reset empties.
const brokerFile = "broker"

// OwnBroker names the broker of the world. The local service calls it before Serve.
func (m *Mode) OwnBroker(url string) error {
	return os.WriteFile(filepath.Join(m.world.dir, brokerFile), []byte(url), 0o600)
}

// Drops reports whether a reset runs that drops the events of the broker with the URL. It never drops those of
// another broker than the world's own. A nil Mode reports false.
func (m *Mode) Drops(url string) bool { return m != nil && m.resetting.Load() && m.OwnsBroker(url) }

// OwnsBroker reports whether a URL is the one that OwnBroker was given, in any process.
func (m *Mode) OwnsBroker(url string) bool {
	own, err := os.ReadFile(filepath.Join(m.world.dir, brokerFile))
	return err == nil && string(own) == url
}

func (m *Mode) nextDrain() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.drained
}

func (m *Mode) endDelays() {
	m.mu.Lock()
	defer m.mu.Unlock()
	close(m.drained)
	m.drained = make(chan struct{})
}

// eraFile has a random text from the last reset.
const eraFile = "era"

// NewEra changes what Era returns in all processes.
func (m *Mode) NewEra() error {
	return os.WriteFile(filepath.Join(m.world.dir, eraFile), []byte(rand.Text()), 0o600)
}

// Era returns a text that differs after each reset.
func (m *Mode) Era() string {
	era, _ := os.ReadFile(filepath.Join(m.world.dir, eraFile)) // it is missing before the first one
	return string(era)
}
