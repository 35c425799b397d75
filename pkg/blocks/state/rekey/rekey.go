// Package rekey counts the rows of a state store by their encryption keys, and encrypts them with the primary key.
package rekey

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
)

// Service serves the requests of "dapr doctor" and "dapr state reencrypt". It is safe for concurrent use.
type Service struct {
	stores   store.Set
	log      *slog.Logger
	censuses sync.Map // *census by *store.Store
	stopping atomic.Bool
}

// New returns the service for the stores of an app.
func New(stores store.Set, log *slog.Logger) *Service { return &Service{stores: stores, log: log} }

// Stop ends each re-encryption after its current batch.
func (svc *Service) Stop() { svc.stopping.Store(true) }

var errReloaded = errors.New("the component was reloaded meanwhile")

// whileCurrent calls use unless the store has been closed or replaced. A long scan holds its store only for such
// calls, so that it does not hold up a reload.
func (svc *Service) whileCurrent(s *store.Store, use func() error) error {
	current, release, err := svc.stores.Acquire(s.Name)
	if err != nil {
		return err
	}
	defer release()
	if current != s {
		return errReloaded
	}
	return use()
}
