package host

import (
	"sync"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

// maxSecrets limits the sidecars whose secrets are cached.
const maxSecrets = 10_000

// secrets finds the secrets that this user's local sidecars require from their callers.
type secrets struct {
	dir string // empty if there are none

	mu    sync.Mutex
	known map[placementclient.Host]string
}

// of returns the secret of a sidecar, or "".
func (s *secrets) of(sidecar placementclient.Host) string {
	if s.dir == "" {
		return ""
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	secret, ok := s.known[sidecar]
	if ok {
		return secret
	}
	all, _ := instances.Find(s.dir, sidecar.AppID) // a sidecar that misses its secret says so
	for _, i := range all {
		if i.Address == sidecar.Address {
			secret = i.Secret
		}
	}
	if s.known == nil || len(s.known) >= maxSecrets {
		s.known = make(map[placementclient.Host]string)
	}
	s.known[sidecar] = secret
	return secret
}

// forget makes the next call read the secret again: the sidecar may have restarted.
func (s *secrets) forget(sidecar placementclient.Host) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.known, sidecar)
}
