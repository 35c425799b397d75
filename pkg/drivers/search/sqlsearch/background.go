package sqlsearch

import (
	"context"
	"fmt"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/drivers/search/inverted"
)

// rebuildProperty is among the properties of an index while its inverted index lacks documents or is outdated.
const rebuildProperty = "dapr.rebuild"

// background has the indexes that this sidecar rebuilds, or empties after their deletion. Requests start that work.
type background struct {
	mu       sync.Mutex
	sweeper  *retrieval.Sweeper // nil before the first work
	failures map[string]error   // has each such index, with the error of its last step
}

func (b *background) has(index string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, found := b.failures[index]
	return found
}

// describeRebuild returns the progress of an index that open has returned, or "" if no rebuild is due.
func describeRebuild(ctx context.Context, ix *inverted.Index, current bool) (string, error) {
	const text = "The index is being rebuilt, and has %d of its documents so far. Until then, %s."
	switch {
	case ix == nil, current && !ix.IsOutdated():
		return "", nil
	case !current:
		return fmt.Sprintf(text, ix.Documents(), "queries match only whole words"), nil
	}
	outdated, err := ix.Outdated(ctx, ix.Documents())
	return fmt.Sprintf(text, ix.Documents()-len(outdated), "queries match the other documents by their words, but not by whole codes"), err
}

func (b *background) describeFailure(index string) string {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.failures[index]; err != nil {
		return fmt.Sprintf(" The last attempt has failed: %v.", err)
	}
	return ""
}

// next returns an index to work on. One that fails comes last, so that it does not hold up the others.
func (b *background) next() (index string, found bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for name, failure := range b.failures {
		index, found = name, true
		if failure == nil {
			break
		}
	}
	return index, found
}

// Stop ends the background work. Any sidecar can resume it.
func (s *Store) Stop() {
	s.background.mu.Lock()
	running := s.background.sweeper
	s.background.mu.Unlock()
	running.Close()
}

// maintain starts the work on an index, unless it runs.
func (s *Store) maintain(ctx context.Context, index string) {
	b := &s.background
	b.mu.Lock()
	defer b.mu.Unlock()
	if _, runs := b.failures[index]; runs {
		return
	}
	if b.sweeper == nil {
		b.failures = make(map[string]error)
		b.sweeper = retrieval.StartSweeper(ctx, s.log, "rebuild a search index or empty a deleted one", s.step)
	}
	if !isDeleted(index) {
		s.log.Info("rebuilding a search index in the background; until then, its queries may match only whole words", "index", index)
	}
	b.failures[index] = nil
	b.sweeper.Wake()
}

func (s *Store) step(ctx context.Context) (more bool, err error) {
	b := &s.background
	index, found := b.next()
	var done bool
	switch {
	case !found:
		return false, nil
	case isDeleted(index):
		done, err = s.purge(ctx, index)
	default:
		if done, err = s.catchUp(ctx, index, step); err != nil {
			err = fmt.Errorf("the index %q: %w", index, err)
		} else if done {
			s.log.Info("a search index is rebuilt", "index", index)
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if done && err == nil || status.Code(err) == codes.NotFound {
		delete(b.failures, index)
		return len(b.failures) > 0, nil
	}
	b.failures[index] = err
	return true, err
}

func (s *Store) catchUp(ctx context.Context, index string, limit budget) (current bool, err error) {
	err = s.db.Write(ctx, index, func(t Tables) (err error) {
		current, err = catchUp(ctx, t, limit)
		return err
	})
	return current, err
}
