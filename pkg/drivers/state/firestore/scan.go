package firestore

import (
	"context"
	"strings"

	"cloud.google.com/go/datastore"
	library "github.com/dapr/components-contrib/state/gcp/firestore"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

var (
	kindField   = unexported.Declare[string]("entityKind", unexported.Type[library.Firestore]())
	clientField = unexported.Declare[*datastore.Client]("client", unexported.Type[library.Firestore]())
)

// ScanKeys implements driver.KeyScanner. A token is the last key of its page.
func (s *store) ScanKeys(ctx context.Context, r driver.ScanRequest) (page driver.ScanPage, _ error) {
	kind := *kindField.Of(s.Firestore)
	query := datastore.NewQuery(kind).KeysOnly().Order("__key__").Limit(r.Limit)
	if r.Token != "" {
		query = query.FilterField("__key__", ">", datastore.NameKey(kind, r.Token, nil))
	} else {
		// A name must not be empty. The filter also skips entities with numeric IDs, which sort before all names.
		query = query.FilterField("__key__", ">=", datastore.NameKey(kind, max(r.Prefix, "\x00"), nil))
	}
	keys, err := (*clientField.Of(s.Firestore)).GetAll(ctx, query, nil)
	if err != nil {
		return driver.ScanPage{}, err
	}
	for _, key := range keys {
		page.Keys = append(page.Keys, driver.ScannedKey{Name: key.Name})
	}
	if len(keys) == r.Limit && strings.HasPrefix(keys[r.Limit-1].Name, r.Prefix) {
		page.Token = keys[r.Limit-1].Name
	}
	return page, nil
}
