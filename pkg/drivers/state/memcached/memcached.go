// Package memcached is the state store for memcached: the driver of components-contrib, with the rule for its keys.
// That driver looks up its hosts only once and does not check idle connections, so the store opens it again after an
// error, and repeats the request.
package memcached

import (
	"context"

	"github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/memcached"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/client/conns"
)

type store struct {
	// Memcached only names the features and the settings. It is not connected.
	*library.Memcached
	driver.KeyRule
	driver.OneByOne

	log       logger.Logger
	connected *conns.Reopening[*servers]
	pager     driver.KeyPager
}

// New returns a store. Call Init before other methods.
func New(log logger.Logger) state.Store {
	s := &store{Memcached: library.NewMemCacheStateStore(log).(*library.Memcached), KeyRule: driver.KeyRule{MaxBytes: 250, NoControl: true, Forbidden: " "}, log: log}
	s.BulkStore = state.NewDefaultBulkStore(s)
	return s
}

// Init implements state.Store.
func (s *store) Init(ctx context.Context, md state.Metadata) (err error) {
	s.connected, err = conns.NewReopening(func() (*servers, error) {
		d := library.NewMemCacheStateStore(s.log)
		if err := d.Init(context.WithoutCancel(ctx), md); err != nil {
			_ = d.Close()
			return nil, err
		}
		return serversOf(d)
	}, (*servers).closeIdle)
	return err
}

// mayBeLost is true for every error, because the driver keeps only the text of a failed write's cause.
func mayBeLost(error) bool { return true }

// Get implements state.Store.
func (s *store) Get(ctx context.Context, r *state.GetRequest) (response *state.GetResponse, err error) {
	err = s.connected.Do(ctx, mayBeLost, func(d *servers) (err error) {
		response, err = d.Get(ctx, r)
		return err
	})
	return response, err
}

// Set implements state.Store.
func (s *store) Set(ctx context.Context, r *state.SetRequest) error {
	return s.connected.Do(ctx, mayBeLost, func(d *servers) error { return d.Set(ctx, r) })
}

// Delete implements state.Store.
func (s *store) Delete(ctx context.Context, r *state.DeleteRequest) error {
	return s.connected.Do(ctx, mayBeLost, func(d *servers) error { return d.Delete(ctx, r) })
}

// Close implements state.Store.
func (s *store) Close() error {
	if s.connected != nil {
		s.connected.Close()
	}
	return nil
}
