package fenced

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"

	"github.com/hyperdapr/dapr/pkg/runtime/state"
)

// A sidecar that is killed deactivates nothing, so its app keeps instances which the next sidecar does not know. The
// next sidecar cannot always deactivate them as a precaution, because an SDK may crash on the deactivation of an actor which
// it does not have. So whoever takes over a claim that was not released lists its sidecar in the owner key. A later
// sidecar of a listed replica lets the activation write only the keys that it has read.

const (
	// maxFormer limits the sidecars that an owner key lists.
	maxFormer = 8
	// maxRead limits the keys that such an activation may write.
	maxRead = 10_000
)

// sidecar identifies one sidecar process.
type sidecar struct {
	Address string `json:"address"`
	Run     string `json:"run"`
	// Replica identifies the app beside the sidecar. Pods have none, and older sidecars neither write nor keep it.
	Replica string `json:"replica,omitempty"`
}

// identity is a sidecar as it knows itself.
type identity struct {
	sidecar
	// appIsNew may be nil.
	appIsNew func() bool
}

func newRun() string { return rand.Text()[:10] }

func (s sidecar) sameApp(other sidecar) bool {
	if s.Replica != "" && other.Replica != "" {
		return s.Replica == other.Replica
	}
	return s.Address == other.Address
}

// Outlived reports whether the app may have an instance from an earlier sidecar, which has missed the writes of another
// host. It returns false if the store fails, because the writes of such an instance are checked anyway.
func (s *Store) Outlived(ctx context.Context, actorType, id string) bool {
	o, err := s.readOwner(ctx, actorType, id)
	self := s.self.Load().sidecar
	isEarlier := func(other sidecar) bool { return self.sameApp(other) && other.Run != self.Run }
	return err == nil && o.Host != self && slices.ContainsFunc(o.Former, isEarlier)
}

// Abandon replaces Release if the app may still have the instance, because the deactivation could not be sent. As after a
// kill, the owner key stays, and later activations count as those of the app's next sidecar. Abandon does not block.
func (s *State) Abandon() {
	next := s.self.sidecar
	if next == (sidecar{}) { // the actors end with this process
		return
	}
	next.Run = newRun()
	s.store.self.CompareAndSwap(s.self, &identity{sidecar: next})
}

// formerAfter returns the list of the owner key with which the activation replaces o.
func (s *State) formerAfter(o owner) []sidecar {
	self, former := s.self.sidecar, slices.Clone(o.Former)
	switch {
	case o.Host == sidecar{}:
	case o.Host == self && o.Token != s.token.String(): // the app has got its deactivation
		former = slices.DeleteFunc(former, self.sameApp)
	case !o.Host.sameApp(self):
		former = append(slices.DeleteFunc(former, o.Host.sameApp), o.Host)
	}
	if isNew := s.self.appIsNew; isNew != nil && isNew() {
		former = slices.DeleteFunc(former, self.sameApp)
	}
	former = slices.DeleteFunc(former, func(other sidecar) bool { return other.Run == self.Run })
	return former[max(len(former)-maxFormer, 0):]
}

// claimed begins the ownership. before is the owner key that the claim has replaced.
func (s *State) claimed(before owner) {
	if s.phase == unclaimed && slices.ContainsFunc(s.formerAfter(before), s.self.sameApp) {
		s.read = make(map[string]bool)
	}
	s.phase = owning
	s.unfinished = before.Journal != ""
}

// checkRead returns an error if an instance that may be outdated writes a key which it has not read.
func (s *State) checkRead(operations []state.Operation) error {
	if s.read == nil {
		return nil
	}
	for i := range operations {
		if key := operations[i].Key; !s.read[key] {
			return fmt.Errorf("the app may remember the key %.100q from before the restart of its sidecar", key)
		}
	}
	return nil
}
