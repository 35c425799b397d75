package state

import (
	"context"
	"slices"
	"strings"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/keyscan"
)

// KeysRequest is a request for a page of keys.
type KeysRequest struct {
	// Prefix selects the keys that begin with it. Empty means all keys of the app.
	Prefix string
	// Limit is about how many keys a page has. It must be more than 0.
	Limit int
	// Token is the token of the previous page. It is empty for the first page.
	Token string
}

// KeysPage has keys in the store's own order.
type KeysPage struct {
	Keys []string
	// Token is for the next page. It is empty on the last page. A page without keys can have one.
	Token string
}

// Keys lists the app's keys. It fails if the store cannot list keys. Keys that are written or
// deleted between two pages may be missing.
func (b *Block) Keys(ctx context.Context, storeName string, r KeysRequest) (KeysPage, error) {
	open, err := b.open(storeName)
	if err != nil {
		return KeysPage{}, err
	}
	defer open.Release()
	page, err := open.Component.keysOnDemand(ctx, r)
	if err != nil {
		return KeysPage{}, err
	}
	page.Keys, err = b.withoutMarkers(ctx, storeName, page.Keys)
	return page, err
}

// keys is keysOnDemand for a caller that must not start an expensive scan: see package keyscan.
func (s *store) keys(ctx context.Context, r KeysRequest) (KeysPage, error) {
	if s.lister == nil {
		return KeysPage{}, s.errNoLister()
	}
	return s.keysOnDemand(ctx, r)
}

// keysOnDemand lists keys without the store's prefix.
func (s *store) keysOnDemand(ctx context.Context, r KeysRequest) (KeysPage, error) {
	stored, err := s.listStored(ctx, keyscan.Request{Prefix: s.prefix + r.Prefix, Token: r.Token, Limit: r.Limit})
	if err != nil {
		return KeysPage{}, err
	}
	page := KeysPage{Keys: make([]string, 0, len(stored.Keys)), Token: stored.Token}
	for _, key := range stored.Keys {
		// Without a prefix of its own, the app also finds the keys of others, which it cannot read.
		if own := key.Name[len(s.prefix):]; s.nested || !strings.Contains(own, component.KeySeparator) {
			page.Keys = append(page.Keys, own)
		}
	}
	return page, nil
}

// canList reports whether the store supports listStored.
func (s *store) canList() bool { return s.lister != nil || s.keyScanner != nil }

// listStored lists whole keys as the database has them. It may start an expensive scan, so it is only for a user's
// command.
func (s *store) listStored(ctx context.Context, r keyscan.Request) (keyscan.Page, error) {
	if !s.canList() {
		return keyscan.Page{}, errNoKeys(s.name)
	}
	// A valid prefix may end with a character that cannot end a key, such as a space.
	if err := s.checkKey(r.Prefix); err != nil && s.checkKey(r.Prefix+"a") != nil {
		return keyscan.Page{}, err
	}
	page, err := outbound.Call(ctx, s.target, opKeys, func(ctx context.Context) (keyscan.Page, error) {
		if s.lister == nil {
			return s.keyScanner.ScanKeys(ctx, r)
		}
		return s.keysLike(ctx, r)
	})
	if err != nil {
		return keyscan.Page{}, errKeys(s.name, err)
	}
	// Some databases ignore the case of letters.
	page.Keys = slices.DeleteFunc(page.Keys, func(key keyscan.Key) bool { return !strings.HasPrefix(key.Name, r.Prefix) })
	return page, nil
}

func (s *store) keysLike(ctx context.Context, r keyscan.Request) (keyscan.Page, error) {
	request := contrib.KeysLikeRequest{Pattern: likePrefix(r.Prefix), PageSize: new(uint32(r.Limit))}
	if r.Token != "" {
		request.ContinuationToken = &r.Token
	}
	response, err := s.lister.KeysLike(ctx, &request)
	if err != nil {
		return keyscan.Page{}, err
	}
	page := keyscan.Page{Keys: make([]keyscan.Key, len(response.Keys)), Token: deref(response.ContinuationToken)}
	for i, name := range response.Keys {
		page.Keys[i].Name = name
	}
	return page, nil
}

// maxPattern limits the part of a prefix that a database gets, in bytes. Databases limit the length of patterns.
const maxPattern = 1000

// likePrefix returns a pattern of SQL's LIKE for texts that begin with the prefix. It can match more: it ends
// before a NUL or invalid UTF-8, which databases do not match as they are.
func likePrefix(prefix string) string {
	prefix = prefix[:min(len(prefix), maxPattern)]
	if end := strings.IndexAny(prefix, "\x00\uFFFD"); end >= 0 {
		prefix = prefix[:end]
	}
	return strings.NewReplacer(`\`, `\\`, `%`, `\%`, `_`, `\_`).Replace(prefix) + "%"
}
