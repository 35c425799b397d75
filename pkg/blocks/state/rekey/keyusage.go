package rekey

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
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
	keys  []stateapi.KeyUsage
	count stateapi.KeyCount
}

// ServeKeyUsage handles a request for stateapi.KeyUsagePath.
func (svc *Service) ServeKeyUsage(w http.ResponseWriter, r *http.Request) error {
	ctx, cancel := context.WithTimeout(r.Context(), censusWait)
	defer cancel()
	all := []stateapi.StoreKeys{}
	for _, name := range svc.stores.Names() {
		s, release, err := svc.stores.Acquire(name)
		if err != nil {
			continue // A store that is not open has a symptom of its own.
		}
		release() // The census must not hold up a reload.
		if s.Cipher == nil {
			continue
		}
		usage := stateapi.StoreKeys{Name: name, ActorsInClear: s.Sealer.Forgotten, Actors: s.ActorsSetting(), Shared: s.Shared, Keys: s.Cipher.Describe()}
		switch {
		case httpapi.Query(r, stateapi.CountParam) != "true":
		case s.Can.Lister != nil:
			usage.Keys, usage.Count = svc.awaitCensus(ctx, s)
		case usage.Actors != stateapi.ActorsUnset || len(usage.Keys) > 1:
			usage.Count = &stateapi.KeyCount{Error: "the store has no cheap way to list its keys"} // See driver.KeyScanner.
		}
		all = append(all, usage)
	}
	return httpapi.WriteJSON(w, http.StatusOK, all)
}

// awaitCensus starts a census unless the store has one, and returns what it has found when it or ctx ends.
func (svc *Service) awaitCensus(ctx context.Context, s *store.Store) ([]stateapi.KeyUsage, *stateapi.KeyCount) {
	c := &census{done: make(chan struct{}), keys: s.Cipher.Describe()}
	if s.ActorsSetting() == stateapi.ActorsOff {
		c.count.Remaining = new(stateapi.Remaining)
	}
	if earlier, exists := svc.censuses.LoadOrStore(s, c); exists {
		c, _ = earlier.(*census)
	} else {
		go svc.runCensus(symptom.MarkIntrospection(context.WithoutCancel(ctx)), s, c)
	}
	select {
	case <-c.done:
		svc.censuses.CompareAndDelete(s, c)
	case <-ctx.Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.keys), new(c.count)
}

// runCensus ends early when the store is closed or replaced.
func (svc *Service) runCensus(ctx context.Context, s *store.Store, c *census) {
	err := s.ScanRows(ctx, func(rows []store.AppRow) error {
		return svc.whileCurrent(s, func() error {
			examined, err := store.ExamineRows(ctx, svc.stores, s, rows)
			c.mu.Lock()
			defer c.mu.Unlock()
			for i := range examined {
				c.add(&examined[i], s.Sealer.On)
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
	time.AfterFunc(keepCensus, func() { svc.censuses.CompareAndDelete(s, c) })
}

// add counts a row. The caller holds the lock.
func (c *census) add(row *store.ExaminedRow, encryptsActors bool) {
	c.count.Rows++
	ofActor := row.ActorType != ""
	readableByAll := row.Form == store.FormExempt || row.Form == store.FormClear || row.Form == store.FormUnmarked
	if left := c.count.Remaining; left != nil && ofActor && !readableByAll {
		c.count.Remaining = &stateapi.Remaining{Rows: left.Rows + 1, Example: row.Key} // A response may share the old value.
	}
	switch row.Form {
	case store.FormEncrypted, store.FormKeyMissing:
		c.addToKey(row)
	case store.FormUnreadable:
		c.count.Unreadable = stateapi.LeftRow{Rows: c.count.Unreadable.Rows + 1, Example: row.Key}
	case store.FormClear, store.FormAmbiguous:
		if !ofActor {
			c.count.Unencrypted = stateapi.LeftRow{Rows: c.count.Unencrypted.Rows + 1, Example: row.Key}
		} else if encryptsActors {
			c.count.Clear++
		}
	}
}

func (c *census) addToKey(row *store.ExaminedRow) {
	id := row.KeyID.String()
	i := slices.IndexFunc(c.keys, func(k stateapi.KeyUsage) bool { return k.ID == id })
	if i < 0 && len(c.keys) >= 2*store.MaxOldKeys { // Damaged rows can name any number of keys.
		return
	}
	if i < 0 {
		i = len(c.keys)
		c.keys = append(c.keys, stateapi.KeyUsage{ID: id})
	}
	c.keys[i].Rows++
	c.keys[i].Example = row.Key
}
