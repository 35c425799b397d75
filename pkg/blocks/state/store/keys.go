package store

import (
	"context"
	"net/http"
	"slices"
	"strings"

	contrib "github.com/dapr/components-contrib/state"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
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

// Keys is KeysOnDemand for a caller that must not start an expensive scan: see driver.KeyScanner.
func (s *Store) Keys(ctx context.Context, r KeysRequest) (KeysPage, error) {
	if s.Can.Lister == nil {
		return KeysPage{}, s.NoListerError()
	}
	return s.KeysOnDemand(ctx, r)
}

// KeysOnDemand lists keys without the store's prefix.
func (s *Store) KeysOnDemand(ctx context.Context, r KeysRequest) (KeysPage, error) {
	stored, err := s.listStored(ctx, driver.ScanRequest{Prefix: s.Prefix + r.Prefix, Token: r.Token, Limit: r.Limit})
	if err != nil {
		return KeysPage{}, err
	}
	page := KeysPage{Keys: make([]string, 0, len(stored.Keys)), Token: stored.Token}
	for _, key := range stored.Keys {
		// Without a prefix of its own, the app also finds the keys of others, which it cannot read.
		if own := key.Name[len(s.Prefix):]; s.nested || !strings.Contains(own, component.KeySeparator) && !IsNote(own) {
			page.Keys = append(page.Keys, own)
		}
	}
	return page, nil
}

// CanList reports whether the store supports listStored.
func (s *Store) CanList() bool { return s.Can.Lister != nil || s.Can.KeyScanner != nil }

// listStored lists whole keys as the database has them. It may start an expensive scan, so it is only for a user's
// command.
func (s *Store) listStored(ctx context.Context, r driver.ScanRequest) (driver.ScanPage, error) {
	if !s.CanList() {
		return driver.ScanPage{}, stateerr.NoKeys(s.Name)
	}
	// A valid prefix may end with a character that cannot end a key, such as a space.
	if err := s.checkKey(r.Prefix); err != nil && s.checkKey(r.Prefix+"a") != nil {
		return driver.ScanPage{}, err
	}
	page, err := outbound.Call(ctx, s.Target, OpKeys, func(ctx context.Context) (driver.ScanPage, error) {
		if s.Can.Lister == nil {
			return s.Can.KeyScanner.ScanKeys(ctx, r)
		}
		return s.keysLike(ctx, r)
	})
	if err != nil {
		return driver.ScanPage{}, stateerr.Keys(s.Name, err)
	}
	// Some databases ignore the case of letters.
	page.Keys = slices.DeleteFunc(page.Keys, func(key driver.ScannedKey) bool { return !strings.HasPrefix(key.Name, r.Prefix) })
	return page, nil
}

func (s *Store) keysLike(ctx context.Context, r driver.ScanRequest) (driver.ScanPage, error) {
	request := contrib.KeysLikeRequest{Pattern: LikePrefix(r.Prefix), PageSize: new(uint32(r.Limit))}
	if r.Token != "" {
		request.ContinuationToken = &r.Token
	}
	response, err := s.Can.Lister.KeysLike(ctx, &request)
	if err != nil {
		return driver.ScanPage{}, err
	}
	page := driver.ScanPage{Keys: make([]driver.ScannedKey, len(response.Keys)), Token: Deref(response.ContinuationToken)}
	for i, name := range response.Keys {
		page.Keys[i].Name = name
	}
	return page, nil
}

// maxPattern limits the part of a prefix that a database gets, in bytes. Databases limit the length of patterns.
const maxPattern = 1000

// LikePrefix returns a pattern of SQL's LIKE for texts that begin with the prefix. It can match more: it ends
// before a NUL or invalid UTF-8, which databases do not match as they are.
func LikePrefix(prefix string) string {
	prefix = prefix[:min(len(prefix), maxPattern)]
	if end := strings.IndexAny(prefix, "\x00\uFFFD"); end >= 0 {
		prefix = prefix[:end]
	}
	return strings.NewReplacer(`\`, `\\`, `%`, `\%`, `_`, `\_`).Replace(prefix) + "%"
}

// NoListerError is stateerr.NoKeys for an operation that must not start an expensive scan.
func (s *Store) NoListerError() *apierror.Error {
	if s.Can.KeyScanner == nil {
		return stateerr.NoKeys(s.Name)
	}
	return apierror.New(stateerr.CodeNotSupported, http.StatusInternalServerError, codes.Internal,
		"state store %s %w for this operation, only for `dapr state`", s.Name, stateerr.ErrCannotList)
}
