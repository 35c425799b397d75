package storetest

import (
	"context"
	"maps"
	"strings"
	"sync"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// Memory is a store with notes that keeps everything in memory. It is safe for concurrent use.
type Memory struct {
	mu          sync.Mutex
	jobs, notes map[string]string
}

var (
	_ scheduler.Store    = (*Memory)(nil)
	_ scheduler.Notes    = (*Memory)(nil)
	_ schedulerapi.Notes = (*Memory)(nil)
)

// NewMemory returns the first data of an installation, created now.
func NewMemory() *Memory {
	return &Memory{jobs: map[string]string{}, notes: map[string]string{schedulerapi.CreatedNote: schedulerapi.NoteNow()}}
}

// NewMemoryAfterLoss returns empty data, as a scheduler creates it when it has lost its own.
func NewMemoryAfterLoss() *Memory {
	m := NewMemory()
	m.notes[schedulerapi.RestoredNote] = m.notes[schedulerapi.CreatedNote]
	return m
}

// Clone returns a copy, like a snapshot of a volume.
func (m *Memory) Clone() *Memory {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &Memory{jobs: maps.Clone(m.jobs), notes: maps.Clone(m.notes)}
}

// Load implements scheduler.Store.
func (m *Memory) Load(_ context.Context, visit func(key, value []byte) error) error {
	for key, value := range m.Clone().jobs {
		if err := visit([]byte(key), []byte(value)); err != nil {
			return err
		}
	}
	return nil
}

// Apply implements scheduler.Store.
func (m *Memory) Apply(_ context.Context, changes []scheduler.Change) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	model(m.jobs).note(changes)
	return nil
}

// Note implements schedulerapi.Notes.
func (m *Memory) Note(_ context.Context, key string) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.notes[key], nil
}

// Notes implements scheduler.Notes.
func (m *Memory) Notes(_ context.Context, prefix string) (map[string]string, error) {
	found := m.Clone().notes
	maps.DeleteFunc(found, func(key, _ string) bool { return !strings.HasPrefix(key, prefix) })
	return found, nil
}

// SetNote implements scheduler.Notes.
func (m *Memory) SetNote(_ context.Context, key, value string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.notes[key] = value
	return nil
}

// DeleteNotes implements scheduler.Notes.
func (m *Memory) DeleteNotes(_ context.Context, prefix string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.notes, func(key, _ string) bool { return strings.HasPrefix(key, prefix) })
	return nil
}
