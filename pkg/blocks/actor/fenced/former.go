package fenced

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// An app caches an actor's state until it deactivates the actor. So an activation releases its owner key only after the app
// has confirmed the deactivation, and whoever takes over a key that was not released lists its sidecar there. Suppose that
// the sidecar of replica A is killed, and B takes an actor over and changes it. A's next sidecar then finds A in the list, and
// must make its app forget the actor before the next turn.

const (
	// maxFormer limits the sidecars that an owner key lists.
	maxFormer = 8
	// maxRead limits the keys that State.read has.
	maxRead = 10_000
)

// sidecar identifies a run of a sidecar, which lasts until the process ends or abandons an activation.
type sidecar struct {
	Address string `json:"address"`
	// Run is random. After Store.AppEnded, it begins with a prefix that all runs beside one process of the app share.
	Run string `json:"run"`
	// Replica identifies the app beside the sidecar. Pods have none, and neither have markers from before this field.
	Replica string `json:"replica,omitempty"`
}

func newRun() string { return rand.Text()[:10] }

// processSeparator ends the prefix of a run.
const processSeparator = "."

// process returns the prefix of the runs whose instances the app may have. It is empty unless the app is known to have ended.
func (s sidecar) process() string { return s.Run[:strings.Index(s.Run, processSeparator)+1] }

func (s sidecar) sameApp(other sidecar) bool {
	if s.Replica != "" && other.Replica != "" {
		return s.Replica == other.Replica
	}
	return s.Address == other.Address
}

// Freshness says what an activation knows about the instance that the app may have kept from an earlier one.
type Freshness uint32

// The values of Freshness.
const (
	// Fresh means that the app has no instance which has missed a write, as far as the Store knows.
	Fresh Freshness = iota
	// Unknown means that Check has not been able to read the owner key.
	Unknown
	// Stale means that the app may have such an instance. Transactions fail until Reset.
	Stale
	// wasReset is Fresh, although the owner key may still list the replica.
	wasReset
)

// Freshness returns what Check or the claim has found. It does not block.
func (s *State) Freshness() Freshness {
	if f := Freshness(s.freshness.Load()); f != wasReset {
		return f
	}
	return Fresh
}

// Check reads the owner key to find the Freshness, unless the marker shows that no key lists the replica. The Freshness
// is Unknown after an error. Call it before the other methods, and again while the Freshness is Unknown. The claim uses its
// result, so an activation that uses state needs no further read.
func (s *State) Check(ctx context.Context) error {
	s.freshness.CompareAndSwap(uint32(Fresh), uint32(Unknown))
	return s.locked(ctx, func(ctx context.Context) error {
		if s.Freshness() != Unknown {
			return nil
		}
		s.store.awaitMarker(ctx)
		if !s.store.NeedsCheck() {
			s.freshness.Store(uint32(Fresh))
			return nil
		}
		o, err := s.readOwner(ctx)
		if err != nil {
			return err
		}
		s.checked = &o
		s.judge(o)
		return nil
	})
}

// Reset records that the app has forgotten the actor. The next claim or write takes the replica off the owner key's list.
// Reset does not block.
func (s *State) Reset() { s.freshness.Store(uint32(wasReset)) }

// Abandon replaces Release if the app has not confirmed the deactivation. As after a kill, the owner key stays, and later
// activations belong to a new run. Abandon does not block.
func (s *State) Abandon() {
	if !s.store.hasIdentity() || !s.outstanding.Load() {
		return
	}
	s.store.marker.suspect.Store(true)
	next := *s.self
	next.Run = s.self.process() + newRun()
	s.store.self.CompareAndSwap(s.self, &next)
}

// AppEnded records that the app's process has ended, so that no earlier activation can have left a stale instance. The
// caller must end the current activations, because their instances count as gone too. AppEnded does not block.
func (s *Store) AppEnded() {
	if !s.hasIdentity() {
		return
	}
	next := *s.self.Load()
	next.Run = newRun() + processSeparator + newRun()
	s.self.Store(&next)
}

// judge sets the Freshness from an owner key that the activation has not written. s must be locked.
func (s *State) judge(o owner) {
	isEarlierRun := func(other sidecar) bool {
		return other.sameApp(*s.self) && other.Run != s.self.Run && strings.HasPrefix(other.Run, s.self.process())
	}
	if s.hasForgotten(o) || !slices.ContainsFunc(o.Former, isEarlierRun) {
		s.freshness.CompareAndSwap(uint32(Unknown), uint32(Fresh))
		return
	}
	s.store.marker.suspect.Store(true)
	if wasUnchecked := s.freshness.Swap(uint32(Stale)) == uint32(Fresh); wasUnchecked && s.checked == nil {
		s.read = make(map[string]bool)
	}
}

// hasForgotten reports whether the app has confirmed a deactivation since the owner key o has listed its replica.
func (s *State) hasForgotten(o owner) bool {
	awaitsRelease := o.Host == *s.self && o.Token != s.token.String() // an abandoned activation would have ended the run
	return awaitsRelease || s.freshness.Load() == uint32(wasReset)
}

// formerAfter returns the list of the owner key with which the activation replaces o.
func (s *State) formerAfter(o owner) []sidecar {
	self, former := *s.self, slices.Clone(o.Former)
	if o.Host != (sidecar{}) && !o.Host.sameApp(self) {
		former = append(slices.DeleteFunc(former, o.Host.sameApp), o.Host)
	}
	if s.hasForgotten(o) {
		former = slices.DeleteFunc(former, self.sameApp)
	}
	former = slices.DeleteFunc(former, func(other sidecar) bool { return other.Run == self.Run })
	return former[max(len(former)-maxFormer, 0):]
}

// checkFresh returns an error if the operations may come from a stale instance. s must be locked.
func (s *State) checkFresh(operations []state.Operation) error {
	if s.Freshness() != Stale {
		return nil
	}
	if s.read == nil {
		return errors.New("the app may have cached its state before another replica changed it")
	}
	for i := range operations {
		if key := operations[i].Key; !s.read[key] {
			return fmt.Errorf("the app may have cached the key %.100q before another replica changed it", key)
		}
	}
	return nil
}
