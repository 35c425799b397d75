package state

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/internal/observability/introspection"
	"github.com/hyperdapr/dapr/pkg/internal/security/keyusage"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/envelope"
)

const (
	// censusWait is how long a request waits for the rows to be read, and censusPage how many are read at a time.
	censusWait = 10 * time.Second
	censusPage = 250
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
		usage := keyusage.Store{Name: name, ActorsInClear: s.sealer.forgotten, Keys: s.cipher.describe()}
		if httpapi.Query(r, keyusage.CountParam) == "true" && (s.forActors && !s.sealer.forgotten || len(usage.Keys) > 1) {
			usage.Keys, usage.Count = b.awaitCensus(ctx, s)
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
	if s.forActors && !s.sealer.on && !s.sealer.forgotten {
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
	prefixes := []string{s.prefix}
	if own := b.appID + separator; s.forActors && !strings.HasPrefix(own, s.prefix) {
		prefixes = append(prefixes, own)
	}
	var err error
	for _, prefix := range prefixes {
		for token, more := "", true; more && err == nil; more = token != "" {
			token, err = b.countPage(ctx, s, c, prefix, token)
		}
	}
	c.mu.Lock()
	c.count.Complete = err == nil
	if err != nil {
		c.count.Error = err.Error()
	}
	c.mu.Unlock()
	close(c.done)
	time.AfterFunc(keepCensus, func() { b.censuses.CompareAndDelete(s, c) })
}

// countPage counts the rows of one page of the keys with a prefix, and returns the token of the next page.
func (b *Block) countPage(ctx context.Context, s *store, c *census, prefix, token string) (next string, err error) {
	open, err := b.open(s.name)
	if err != nil {
		return "", err
	}
	defer open.Release()
	if open.Component != s {
		return "", errors.New("the component was reloaded meanwhile")
	}
	view := *s
	view.prefix, view.nested = prefix, true
	page, err := view.keys(ctx, KeysRequest{Limit: censusPage, Token: token})
	if err != nil {
		return "", err
	}
	var requests []contrib.GetRequest
	for _, key := range page.Keys {
		isAppValue := prefix == s.prefix && !strings.Contains(key, separator)
		if _, _, ofActor := b.actorRow(prefix + key); ofActor || isAppValue {
			requests = append(requests, contrib.GetRequest{Key: prefix + key, Options: contrib.GetStateOption{Consistency: contrib.Strong}})
		}
	}
	items, err := s.getAll(ctx, requests)
	if err != nil {
		return "", err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, item := range items {
		b.countRow(s, c, requests[i].Key, item.Data)
	}
	return page.Token, nil
}

// actorRow returns the type and the key of a row of one of the app's actors. The key also has the rest of an ID that
// contains the separator.
func (b *Block) actorRow(stored string) (actorType, key string, ok bool) {
	parts := strings.SplitN(stored, separator, 4)
	if len(parts) < 4 || parts[0] != b.appID {
		return "", "", false
	}
	return parts[1], parts[3], true
}

// countRow adds a row to the census. The caller holds the lock of the census.
func (b *Block) countRow(s *store, c *census, name string, stored []byte) {
	c.count.Rows++
	actorType, key, ofActor := b.actorRow(name)
	id, isEncrypted := envelope.KeyOf(stored)
	isMarked := isInstanceRow(actorType, key) && bytes.HasSuffix(stored, []byte(sealMark))
	if left := c.count.Remaining; left != nil && ofActor && (isEncrypted || isMarked) {
		c.count.Remaining = &keyusage.Remaining{Rows: left.Rows + 1, Example: name} // A response may share the old value.
	}
	if !ofActor {
		_, fitting, err := s.cipher.decrypt(stored)
		id, isEncrypted = fitting.forActors.ID, err == nil
	}
	if !isEncrypted {
		if ofActor && s.sealer.on && len(stored) > 0 && hasPayload(actorType, key) {
			c.count.Clear++
		}
		return
	}
	i := slices.IndexFunc(c.keys, func(k keyusage.Key) bool { return k.ID == id.String() })
	if i < 0 && len(c.keys) >= 2*maxOldKeys { // Damaged rows can name any number of keys.
		return
	}
	if i < 0 {
		i = len(c.keys)
		c.keys = append(c.keys, keyusage.Key{ID: id.String()})
	}
	c.keys[i].Rows++
	c.keys[i].Example = name
}
