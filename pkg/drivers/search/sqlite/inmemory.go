package sqlite

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"

	"github.com/dapr/components-contrib/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/drivers/client/sqlitefile"
)

// maxQueuedBytes limits the content of the writes that wait for indexingDelay.
const maxQueuedBytes = 64 << 20

// inMemory behaves as Dapr's driver of the same name: a document must have every word, and writes can be queued.
type inMemory struct {
	*store

	log   *slog.Logger
	queue *retrieval.WriteQueue // nil without indexingDelay

	mu sync.Mutex // a queued write holds it
	// lives tells an index from a later one of the same name, which must not get the writes that were queued before.
	lives map[string]*bool
}

// NewInMemory returns the driver of search.in-memory.
func NewInMemory(log *slog.Logger) search.Driver {
	return &inMemory{store: newStore(log), log: log, lives: make(map[string]*bool)}
}

// GetComponentMetadata returns the names of the settings. The sidecar itself applies the timeout.
func (*inMemory) GetComponentMetadata() metadata.MetadataMap {
	return metadata.MetadataMap{"indexingDelay": {Type: "duration"}, "matchingStrategy": {}, "timeout": {}}
}

// Init implements search.Driver.
func (m *inMemory) Init(ctx context.Context, base metadata.Base) (err error) {
	strategy, _ := base.GetProperty("matchingStrategy")
	m.MatchAll = !strings.EqualFold(strategy, "any")
	if m.MatchAll && strategy != "" && !strings.EqualFold(strategy, "all") {
		return fmt.Errorf("matchingStrategy is %q: use all or any", strategy)
	}
	delay, _ := base.GetProperty("indexingDelay")
	if m.queue, err = retrieval.StartWriteQueue(ctx, m.log, delay, maxQueuedBytes); err != nil {
		return err
	}
	m.file, err = sqlitefile.InMemory(format)
	return err
}

// Close implements search.Driver.
func (m *inMemory) Close() error {
	m.queue.Close()
	return m.store.Close()
}

// CreateIndex implements search.Driver.
func (m *inMemory) CreateIndex(ctx context.Context, index string, settings map[string]string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	err := m.store.CreateIndex(ctx, index, settings)
	if err == nil {
		m.lives[index] = new(bool)
	}
	return err
}

// DeleteIndex implements search.Driver.
func (m *inMemory) DeleteIndex(ctx context.Context, index string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	err := m.store.DeleteIndex(ctx, index)
	if err == nil {
		delete(m.lives, index)
	}
	return err
}

// write applies a write at once, or through the queue. The store refuses no single document.
func (m *inMemory) write(ctx context.Context, index string, w retrieval.Write, bytes int, apply func(context.Context) (search.Written, error)) (search.Written, error) {
	if m.queue == nil {
		return apply(ctx)
	}
	m.mu.Lock()
	life := m.lives[index]
	m.mu.Unlock()
	if life == nil {
		return search.Written{}, search.ErrNoIndex(index)
	}
	done, err := m.queue.Write(ctx, w, int64(bytes), func(ctx context.Context) (refused int, _ error) {
		m.mu.Lock()
		defer m.mu.Unlock()
		for m.lives[index] == life { // nobody may wait to ask for the rest of a deletion
			if written, err := apply(ctx); err != nil || !written.More {
				return 0, err
			}
		}
		return 0, nil
	})
	return search.Written{Queued: !done}, err
}

// Put implements search.Driver.
func (m *inMemory) Put(ctx context.Context, index string, documents []search.Document, w retrieval.Write) (search.Written, error) {
	bytes := 0
	for _, d := range documents {
		bytes += len(d.Content)
	}
	return m.write(ctx, index, w, bytes, func(ctx context.Context) (search.Written, error) { return m.store.Put(ctx, index, documents, w) })
}

// Delete implements search.Driver.
func (m *inMemory) Delete(ctx context.Context, index string, ids []string, w retrieval.Write) (search.Written, error) {
	return m.write(ctx, index, w, 0, func(ctx context.Context) (search.Written, error) { return m.store.Delete(ctx, index, ids, w) })
}

// DeleteMatching implements search.Driver.
func (m *inMemory) DeleteMatching(ctx context.Context, index string, f *filter.Expr, w retrieval.Write) (search.Written, error) {
	return m.write(ctx, index, w, 0, func(ctx context.Context) (search.Written, error) {
		written, err := m.store.DeleteMatching(ctx, index, f, w)
		w.Resume = written.Resume
		return written, err
	})
}
