package fenced

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"sync/atomic"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// A replica that has released all its owner keys is in no list, so its activations need no Check. A key in the store, the
// replica's marker, tells a new sidecar whether that is so. A sidecar writes it with its first claim, and deletes it when it
// stops with all keys released. A new pod therefore finds none, and a sidecar that follows a killed one finds it.

// markerID is the ID of the reserved actor that has the markers, and markerPrefix begins their keys.
const markerID, markerPrefix = "store", "replica-v1-"

// marker is what a Store knows about the owner keys that name its replica.
type marker struct {
	// suspect says that an owner key may list an earlier run. It is never cleared, because nobody knows all those keys.
	suspect atomic.Bool
	// outstanding counts the activations that may have written an owner key, and have not released it.
	outstanding atomic.Int64

	// mu is held during a request for the marker.
	mu            goroutine.LongMutex
	isRead, isSet atomic.Bool
}

// hasIdentity is false for actors that end with this process.
func (s *Store) hasIdentity() bool { return *s.self.Load() != sidecar{} }

// SkipMarker says that the replica has had no earlier sidecar, and will have no later one. Call it before the other methods.
func (s *Store) SkipMarker() {
	m := &s.marker
	m.isRead.Store(true)
	m.isSet.Store(true)
}

// NeedsCheck reports whether a new activation must call State.Check before its first turn. It does not block.
func (s *Store) NeedsCheck() bool {
	m := &s.marker
	isInNoList := m.isRead.Load() && !m.suspect.Load()
	return !isInNoList && s.hasIdentity()
}

// awaitMarker reads the marker if that has not been done. The first activations of a sidecar share that read.
func (s *Store) awaitMarker(ctx context.Context) {
	m := &s.marker
	if m.isRead.Load() {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s.readMarker(ctx)
}

// readMarker leaves a failure to the next check or claim. The caller holds marker.mu.
func (s *Store) readMarker(ctx context.Context) {
	m := &s.marker
	if m.isRead.Load() || !s.hasIdentity() {
		return
	}
	item, err := s.backend.GetActorKey(ctx, reservedactor.StoreType, markerID, s.markerKey())
	if err != nil {
		return
	}
	if len(item.Data) > 0 {
		m.suspect.Store(true)
		m.isSet.Store(true)
	}
	m.isRead.Store(true)
}

// setMarker writes the marker after a claim, unless it exists. It leaves a failure to the next claim.
func (s *Store) setMarker(ctx context.Context) {
	m := &s.marker
	if m.isSet.Load() || !s.hasIdentity() {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s.readMarker(ctx) // after the write, nobody could tell whether an earlier sidecar has left the marker
	if m.isRead.Load() && !m.isSet.Load() {
		m.isSet.Store(s.changeMarker(ctx, lasting(s.markerKey(), []byte("true"))) == nil)
	}
}

// Close deletes the replica's marker if no owner key names the replica. Call it after the last activation has ended. After an
// error, the replica's next sidecar only checks more activations than it needs to.
func (s *Store) Close(ctx context.Context) error {
	m := &s.marker
	if !m.isSet.Load() || m.suspect.Load() || m.outstanding.Load() > 0 {
		return nil
	}
	m.isSet.Store(false)
	return s.changeMarker(ctx, state.Operation{Type: remove, SaveRequest: state.SaveRequest{Key: s.markerKey()}})
}

func (s *Store) changeMarker(ctx context.Context, o state.Operation) error {
	return s.backend.TransactActorKeys(ctx, reservedactor.StoreType, markerID, []state.Operation{o})
}

func (s *Store) markerKey() string {
	self := s.self.Load()
	if self.Replica != "" {
		return markerPrefix + self.Replica
	}
	return markerPrefix + shortHash(self.Address)
}

func shortHash(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}
