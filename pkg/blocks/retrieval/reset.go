package retrieval

import (
	"context"
	"errors"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// resetPage is how many items a reset deletes in one write.
const resetPage = 1000

// Resettable is a store as a reset of "dapr test" sees it. It calls the driver directly, so that no fault or policy
// interferes. A name identifies an index or a collection.
type Resettable interface {
	Names(ctx context.Context) ([]string, error)
	// IDs returns a page of IDs, and the next cursor, which is empty at the end.
	IDs(ctx context.Context, name, cursor string, limit int) (ids []string, next string, err error)
	DeleteIDs(ctx context.Context, name string, ids []string) error
	// Drop deletes the index or the collection itself.
	Drop(ctx context.Context, name string) error
}

// Reset empties the indexes or collections of one store between tests. It keeps them, because an app creates them only
// once, at its start or at its first use, and no request may find one missing meanwhile. The zero value is ready.
type Reset struct {
	mu sync.Mutex
	// kept has those that a reset has kept, and that nobody has created again through this sidecar.
	kept map[string]bool
}

// Empty deletes all items of the store. The other sidecars of the run do the same to the same file.
func (r *Reset) Empty(ctx context.Context, s Resettable) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	names, err := s.Names(ctx)
	r.kept = make(map[string]bool, len(names))
	for _, name := range names {
		r.kept[name] = true
		if failure := empty(ctx, s, name); status.Code(failure) != codes.NotFound { // an app may just have deleted it
			err = errors.Join(err, failure)
		}
	}
	return err
}

func empty(ctx context.Context, s Resettable, name string) error {
	for cursor := ""; ; {
		ids, next, err := s.IDs(ctx, name, cursor, resetPage)
		if err == nil && len(ids) > 0 {
			err = s.DeleteIDs(ctx, name, ids)
		}
		if err != nil || next == "" {
			return err
		}
		cursor = next
	}
}

// Create calls create. So that each test can create what it needs, a name that a reset has kept can be created once
// more while it has no items. inspect returns their number, and whether the definition is the one that create wants.
func (r *Reset) Create(ctx context.Context, s Resettable, name string, create func() error, inspect func() (items uint64, same bool, err error)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := create()
	if r.kept[name] && status.Code(err) == codes.AlreadyExists {
		switch items, same, failure := inspect(); {
		case failure != nil:
			return failure
		case items > 0:
		case same: // another app may be writing to it, so it stays
			err = nil
		default:
			if err = s.Drop(ctx, name); err == nil {
				err = create()
			}
		}
	}
	if err == nil || status.Code(err) == codes.AlreadyExists {
		delete(r.kept, name)
	}
	return err
}
