package state

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/internal/observability/introspection"
	"github.com/hyperdapr/dapr/pkg/internal/security/keyusage"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

const (
	// censusWait is how long a request waits for the census, which counts a store's rows by their encryption key.
	censusWait = 10 * time.Second
	// keepCensus is how long a result is kept for a later request, if the request that started the census has returned.
	keepCensus = time.Hour
)

// census counts the rows of the app by their encryption keys. A large store takes longer than a request may, so it runs
// in the background.
type census struct {
	done chan struct{}

	mu    sync.Mutex
	keys  []keyusage.Key
	count keyusage.Count
}

// serveKeyUsage handles a request for keyusage.Path.
func (b *Block) serveKeyUsage(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), censusWait)
	defer cancel()
	all := []keyusage.Store{}
	for _, name := range b.stores.Names() {
		open, err := b.open(name)
		if err != nil {
			continue // A store that is not open has a symptom of its own.
		}
		s := open.Component
		open.Release() // The census must not hold up a reload.
		if s.cipher == nil {
			continue
		}
		usage := keyusage.Store{Name: name, ActorsInClear: s.sealer.forgotten, Actors: s.actorsSetting(), Shared: s.shared, Keys: s.cipher.describe()}
		switch {
		case httpapi.Query(r, keyusage.CountParam) != "true":
		case s.lister != nil:
			usage.Keys, usage.Count = b.awaitCensus(ctx, s)
		case usage.Actors != keyusage.ActorsUnset || len(usage.Keys) > 1:
			usage.Count = &keyusage.Count{Error: "the store has no cheap way to list its keys"} // See package keyscan.
		}
		all = append(all, usage)
	}
	return httpapi.WriteJSON(w, http.StatusOK, all)
}

func (c *cipher) describe() []keyusage.Key {
	keys := make([]keyusage.Key, len(c.keys))
	for i, key := range c.keys {
		keys[i] = keyusage.Key{ID: key.forActors.ID.String(), Setting: key.setting}
	}
	return keys
}

// awaitCensus starts a census unless the store has one, and returns what it has found when it or ctx ends.
func (b *Block) awaitCensus(ctx context.Context, s *store) ([]keyusage.Key, *keyusage.Count) {
	c := &census{done: make(chan struct{}), keys: s.cipher.describe()}
	if s.actorsSetting() == keyusage.ActorsOff {
		c.count.Remaining = new(keyusage.Remaining)
	}
	if earlier, exists := b.censuses.LoadOrStore(s, c); exists {
		c, _ = earlier.(*census)
	} else {
		go b.runCensus(introspection.Mark(context.WithoutCancel(ctx)), s, c)
	}
	select {
	case <-c.done:
		b.censuses.CompareAndDelete(s, c)
	case <-ctx.Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.keys), new(c.count)
}

// runCensus ends early when the store is closed or replaced.
func (b *Block) runCensus(ctx context.Context, s *store, c *census) {
	err := b.scanRows(ctx, s, func(rows []appRow) error {
		return b.whileCurrent(s, func() error {
			examined, err := b.examineRows(ctx, s, rows)
			c.mu.Lock()
			defer c.mu.Unlock()
			for i := range examined {
				c.add(&examined[i], s.sealer.on)
			}
			return err
		})
	})
	c.mu.Lock()
	c.count.Complete = err == nil
	if err != nil {
		c.count.Error = err.Error()
	}
	c.mu.Unlock()
	close(c.done)
	time.AfterFunc(keepCensus, func() { b.censuses.CompareAndDelete(s, c) })
}

// add counts a row. The caller holds the lock.
func (c *census) add(row *examinedRow, encryptsActors bool) {
	c.count.Rows++
	ofActor := row.actorType != ""
	readableByAll := row.form == formExempt || row.form == formClear || row.form == formUnmarked
	if left := c.count.Remaining; left != nil && ofActor && !readableByAll {
		c.count.Remaining = &keyusage.Remaining{Rows: left.Rows + 1, Example: row.Key} // A response may share the old value.
	}
	switch row.form {
	case formEncrypted, formKeyMissing:
		c.addToKey(row)
	case formUnreadable:
		c.count.Unreadable = keyusage.Left{Rows: c.count.Unreadable.Rows + 1, Example: row.Key}
	case formClear, formAmbiguous:
		if !ofActor {
			c.count.Unencrypted = keyusage.Left{Rows: c.count.Unencrypted.Rows + 1, Example: row.Key}
		} else if encryptsActors {
			c.count.Clear++
		}
	}
}

func (c *census) addToKey(row *examinedRow) {
	id := row.keyID.String()
	i := slices.IndexFunc(c.keys, func(k keyusage.Key) bool { return k.ID == id })
	if i < 0 && len(c.keys) >= 2*maxOldKeys { // Damaged rows can name any number of keys.
		return
	}
	if i < 0 {
		i = len(c.keys)
		c.keys = append(c.keys, keyusage.Key{ID: id})
	}
	c.keys[i].Rows++
	c.keys[i].Example = row.Key
}
