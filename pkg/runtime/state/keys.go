package state

import (
	"context"
	"strings"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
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
	page, err := open.Component.keys(ctx, r)
	if err != nil {
		return KeysPage{}, err
	}
	page.Keys, err = b.withoutMarkers(ctx, storeName, page.Keys)
	return page, err
}

func (s *store) keys(ctx context.Context, r KeysRequest) (KeysPage, error) {
	if s.lister == nil {
		return KeysPage{}, errNoKeys(s.name)
	}
	size, start := uint32(r.Limit), s.prefix+r.Prefix
	// A valid prefix may end with a character that cannot end a key, such as a space.
	if err := s.checkKey(start); err != nil && s.checkKey(start+"a") != nil {
		return KeysPage{}, err
	}
	request := contrib.KeysLikeRequest{Pattern: likePrefix(start), PageSize: &size}
	if r.Token != "" {
		request.ContinuationToken = &r.Token
	}
	response, err := outbound.Call(ctx, s.target, opKeys, func(ctx context.Context) (*contrib.KeysLikeResponse, error) {
		return s.lister.KeysLike(ctx, &request)
	})
	if err != nil {
		return KeysPage{}, errKeys(s.name, err)
	}
	page := KeysPage{Keys: make([]string, 0, len(response.Keys)), Token: deref(response.ContinuationToken)}
	for _, key := range response.Keys {
		// Some databases ignore the case of letters. Without a prefix of its own, the app also
		// finds the keys of others, which it cannot read.
		if own, ok := strings.CutPrefix(key, s.prefix); ok && strings.HasPrefix(key, start) && (s.nested || !strings.Contains(own, component.KeySeparator)) {
			page.Keys = append(page.Keys, own)
		}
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
