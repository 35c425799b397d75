// Package tablestorage is the state store for Azure Table Storage. It uses the driver of
// components-contrib, has the rule for keys, and fixes four bugs:
//
//   - Binary values came back changed.
//   - A key with an apostrophe could be saved, but not read or deleted.
//   - A write with an etag created a key that was deleted.
//   - A write was reported as a conflict although it had been applied, and so was every failed delete with an etag.
package tablestorage

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"unicode"
	"unicode/utf16"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/aztables"
	"github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/azure/tablestorage"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/client/azureclient"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
	"github.com/hyperdapr/dapr/pkg/runtime/watchhttp"
)

var (
	clientField     = unexported.Declare[*aztables.Client]("client", unexported.Type[library.StateStore]())
	cosmosModeField = unexported.Declare[bool]("cosmosDBMode", unexported.Type[library.StateStore]())
)

// The limits of Table Storage for a text in UTF-16, and of Cosmos DB for an entity, in bytes.
const (
	maxProperty     = 64 << 10
	maxCosmosEntity = 2 << 20
)

type store struct {
	*library.StateStore
	driver.OneByOne
}

// New returns a store. Call Init before other methods.
func New(log logger.Logger) state.Store {
	s := store{StateStore: library.NewAzureTablesStateStore(log).(*library.StateStore)}
	s.BulkStore = state.NewDefaultBulkStore(s)
	return s
}

// CheckKey implements driver.KeyChecker. The prefix is the entity's partition key, and the rest is its row key.
func (store) CheckKey(key string) error {
	if strings.ContainsFunc(key, unicode.IsControl) {
		return driver.KeyErrorf("a key must not contain control characters")
	}
	for part := range strings.SplitSeq(key, "||") {
		if err := (driver.KeyRule{MaxCharacters: 1024, UTF8: true, Forbidden: `/\#?`}).CheckKey(part); err != nil {
			return err
		}
	}
	return nil
}

// stored returns the key under which the driver saves. Azure's client doubles apostrophes in an entity, although
// only URLs need that.
func stored(key string) string { return strings.ReplaceAll(key, "'", "''") }

// Get implements state.Store.
func (s store) Get(ctx context.Context, r *state.GetRequest) (*state.GetResponse, error) {
	return driver.DecodeText(s.StateStore.Get(watchhttp.Context(ctx), &state.GetRequest{Key: stored(r.Key)}))
}

// Delete implements state.Store.
func (s store) Delete(ctx context.Context, r *state.DeleteRequest) error {
	ctx, attempts := azureclient.WatchRetries(ctx, 0)
	err := s.StateStore.Delete(ctx, &state.DeleteRequest{Key: stored(r.Key), ETag: r.ETag})
	if conflict, ok := errors.AsType[*state.ETagError](err); ok && !isConflict(conflict.Unwrap()) {
		return conflict.Unwrap()
	}
	return attempts.Result(err)
}

// isConflict reports whether the service has refused a delete for its etag. It responds with 400 to a malformed one.
func isConflict(err error) bool {
	e, ok := errors.AsType[*azcore.ResponseError](err)
	return ok && slices.Contains([]int{http.StatusBadRequest, http.StatusNotFound, http.StatusPreconditionFailed}, e.StatusCode)
}

// Set implements state.Store.
func (s store) Set(ctx context.Context, r *state.SetRequest) error {
	write := s.StateStore.Set
	if r.HasETag() {
		write = s.update
		// The service would accept the etag "*" for any value, and report a malformed one as it does a bad key.
		current, err := s.Get(ctx, &state.GetRequest{Key: r.Key})
		if err != nil {
			return err
		}
		if current.ETag == nil || *current.ETag != *r.ETag {
			return state.NewETagError(state.ETagMismatch, nil)
		}
	}
	ctx, attempts := azureclient.WatchRetries(ctx, 0)
	err := attempts.Result(write(ctx, driver.EncodeText(*r)))
	// The documented limit for a key is both 1024 characters and 1 KiB. So the server decides about those in between.
	longKey := len(utf16.Encode([]rune(stored(r.Key)))) > 512
	if e, ok := errors.AsType[*azcore.ResponseError](err); ok && (e.ErrorCode == "PropertyValueTooLarge" || longKey && e.StatusCode == http.StatusBadRequest) {
		return driver.KeyErrorf("in UTF-16, a key must have at most 1 KiB and its value at most 64 KiB")
	}
	return err
}

// ReportsConflicts tells the building block that each conflict is an ETagError.
func (store) ReportsConflicts() {}

// CheckWrite implements driver.WriteChecker.
func (s store) CheckWrite(_ context.Context, r *state.SetRequest) error {
	limit := maxProperty
	text := string(driver.EncodeText(*r).Value.([]byte))
	size := 2 * len(utf16.Encode([]rune(text)))
	if *cosmosModeField.Of(s.StateStore) {
		limit, size = maxCosmosEntity, len(r.Key)+len(text)
	}
	if size > limit {
		return driver.KeyErrorf("a value must have at most %d bytes in the service's encoding, and this one has %d", limit, size)
	}
	return nil
}
