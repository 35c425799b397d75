// Package firestore is the state store for Firestore in Datastore mode: the driver of components-contrib,
// with the rule for its keys. Unlike that driver, it can save binary values.
package firestore

import (
	"context"
	"strings"

	"github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/gcp/firestore"
	"github.com/dapr/kit/logger"
	"github.com/dapr/kit/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// maxIndexed is the limit of the service for a key or a value in an index, in bytes.
const maxIndexed = 1500

// maxValue is the limit of the service for other values, in bytes.
const maxValue = 1_048_487

type store struct {
	*library.Firestore
	driver.OneByOne

	settings struct{ NoIndex bool }
}

// New returns a store. Call Init before other methods.
func New(log logger.Logger) state.Store {
	s := &store{Firestore: library.NewFirestoreStateStore(log).(*library.Firestore)}
	s.BulkStore = state.NewDefaultBulkStore(s)
	return s
}

// Init implements state.Store.
func (s *store) Init(ctx context.Context, md state.Metadata) error {
	if err := metadata.DecodeMetadata(md.Properties, &s.settings); err != nil {
		return err
	}
	return s.Firestore.Init(ctx, md)
}

// CheckKey implements driver.KeyChecker.
func (*store) CheckKey(key string) error {
	if len(key) >= 4 && strings.HasPrefix(key, "__") && strings.HasSuffix(key, "__") {
		return driver.KeyErrorf("a key must not both begin and end with two underscores")
	}
	return driver.KeyRule{MaxBytes: maxIndexed, UTF8: true}.CheckKey(key)
}

// Get implements state.Store.
func (s *store) Get(ctx context.Context, r *state.GetRequest) (*state.GetResponse, error) {
	return driver.DecodeText(s.Firestore.Get(ctx, r))
}

// Set implements state.Store.
func (s *store) Set(ctx context.Context, r *state.SetRequest) error {
	r = driver.EncodeText(*r)
	if err := s.checkSize(len(r.Value.([]byte))); err != nil {
		return err
	}
	return s.Firestore.Set(ctx, r)
}

func (s *store) checkSize(size int) error {
	if size > maxIndexed && !s.settings.NoIndex {
		return driver.KeyErrorf("its value must have at most %d bytes, and has %d: set the metadata noIndex to true for values up to 1 MB", maxIndexed, size)
	}
	if size > maxValue {
		return driver.KeyErrorf("its value must have at most %d bytes, and has %d", maxValue, size)
	}
	return nil
}

// CheckWrite implements driver.WriteChecker.
func (s *store) CheckWrite(_ context.Context, r *state.SetRequest) error {
	return s.checkSize(len(driver.EncodeText(*r).Value.([]byte)))
}
