package sqlsearch

import (
	"context"
	"fmt"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/sweeper"
)

// rebuildProperty is among the properties of an index while its inverted index lacks documents.
const rebuildProperty = "dapr.rebuild"

// rebuilds are the indexes that this sidecar brings up to date in the background. A request for an index starts that.
type rebuilds struct {
	mu       sync.Mutex
	sweeper  *sweeper.Sweeper // nil before the first rebuild
	failures map[string]error // has each such index, with the error of its last step
}

func (r *rebuilds) has(index string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, found := r.failures[index]
	return found
}

func (r *rebuilds) describe(index string, indexed int) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	text := fmt.Sprintf("The index is being rebuilt, and has %d of its documents so far. Until then, queries match only whole words.", indexed)
	if err := r.failures[index]; err != nil {
		text += fmt.Sprintf(" The last attempt has failed: %v.", err)
	}
	return text
}

// next returns an index to work on. One that fails comes last, so that it does not hold up the others.
func (r *rebuilds) next() (index string, found bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, failure := range r.failures {
		if index, found = name, true; failure == nil {
			break
		}
	}
	return index, found
}

// Stop ends the rebuilds. The next request for such an index continues its rebuild, in any sidecar.
func (s *Store) Stop() {
	s.rebuilds.mu.Lock()
	running := s.rebuilds.sweeper
	s.rebuilds.mu.Unlock()
	running.Close()
}

// rebuild starts the rebuild of an index, unless it runs.
func (s *Store) rebuild(ctx context.Context, index string) {
	r := &s.rebuilds
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, runs := r.failures[index]; runs {
		return
	}
	if r.sweeper == nil {
		r.failures = make(map[string]error)
		r.sweeper = sweeper.Start(ctx, s.log, "rebuild a search index", s.rebuildStep)
	}
	s.log.Info("rebuilding a search index in the background; until then, its queries match only whole words", "index", index)
	r.failures[index] = nil
	r.sweeper.Wake()
}

func (s *Store) rebuildStep(ctx context.Context) (more bool, _ error) {
	r := &s.rebuilds
	index, found := r.next()
	if !found {
		return false, nil
	}
	current, err := s.catchUp(ctx, index, step)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch r.failures[index] = err; {
	case status.Code(err) == codes.NotFound:
		delete(r.failures, index)
	case err != nil:
		return true, fmt.Errorf("the index %q: %w", index, err)
	case current:
		delete(r.failures, index)
		s.log.Info("a search index is rebuilt", "index", index)
	}
	return len(r.failures) > 0, nil
}

func (s *Store) catchUp(ctx context.Context, index string, limit budget) (current bool, err error) {
	err = s.db.Write(ctx, index, func(t Tables) (err error) {
		current, err = catchUp(ctx, t, limit)
		return err
	})
	return current, err
}
