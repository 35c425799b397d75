// Package blobstorage is the state store for Azure Blob Storage: the drivers of components-contrib, with the
// rule for keys. Unlike them, it reports a conflict for a delete with an etag if the key has no value, and none for a write
// that may have been applied.
package blobstorage

import (
	"context"
	"maps"
	"net/http"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/state"
	v1 "github.com/dapr/components-contrib/state/azure/blobstorage/v1"
	v2 "github.com/dapr/components-contrib/state/azure/blobstorage/v2"
	"github.com/dapr/kit/logger"
	kitmetadata "github.com/dapr/kit/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/client/azureclient"
	"github.com/hyperdapr/dapr/pkg/runtime/watchhttp"
)

type libraryStore interface {
	state.BaseStore
	GetComponentMetadata() metadata.MetadataMap
}

type store struct {
	libraryStore
	state.BulkStore
	driver.OneByOne

	dropsPrefix bool
	settings    struct {
		RetryCount int32 `mapstructure:"retryCount" mapstructurealiases:"getBlobRetryCount"`
	}
}

// NewV1 returns a store whose blobs have the names of the keys without their prefix. Call Init before other methods.
func NewV1(log logger.Logger) state.Store { return wrap(v1.NewAzureBlobStorageStore(log), true) }

// NewV2 returns a store whose blobs have the names of the whole keys. Call Init before other methods.
func NewV2(log logger.Logger) state.Store { return wrap(v2.NewAzureBlobStorageStore(log), false) }

func wrap(d state.Store, dropsPrefix bool) *store {
	s := &store{libraryStore: d.(libraryStore), dropsPrefix: dropsPrefix}
	s.BulkStore = state.NewDefaultBulkStore(s)
	return s
}

// Init implements state.Store.
func (s *store) Init(ctx context.Context, md state.Metadata) error {
	if err := kitmetadata.DecodeMetadata(md.Properties, &s.settings); err != nil {
		return err
	}
	return s.libraryStore.Init(ctx, md)
}

// DropsPrefix tells the building block whether all apps share their values, whatever the keyPrefix.
func (s *store) DropsPrefix() bool { return s.dropsPrefix }

// CheckKey implements driver.KeyChecker.
func (s *store) CheckKey(name string) error {
	if _, key, ok := strings.Cut(name, "||"); ok && s.dropsPrefix {
		name = key
	}
	switch {
	case strings.Contains(name, `\`):
		return driver.KeyErrorf(`a key must not contain \, which the service takes for /: write / instead`)
	case name == "":
		return driver.KeyErrorf("a key must not be empty")
	case name == "." || name == "..": // the URL would be that of the container or the account
		return driver.KeyErrorf("a key must not be . or ..")
	case strings.Count(name, "/") > 253:
		return driver.KeyErrorf("a key must have at most 253 slashes")
	}
	return driver.KeyRule{MaxCharacters: 1024, UTF8: true, NoControl: true}.CheckKey(name)
}

// Get implements state.Store.
func (s *store) Get(ctx context.Context, r *state.GetRequest) (*state.GetResponse, error) {
	return s.libraryStore.Get(watchhttp.Context(ctx), r)
}

// Set implements state.Store.
func (s *store) Set(ctx context.Context, r *state.SetRequest) error {
	own := *r
	own.Metadata = maps.Clone(r.Metadata) // the driver deletes entries, while other writes of the request read them
	var response *http.Response
	ctx, attempts := azureclient.WatchRetries(ctx, s.settings.RetryCount)
	err := s.libraryStore.Set(policy.WithCaptureResponse(ctx, &response), &own)
	return attempts.Result(conflict(err, response, r.HasETag()))
}

// Delete implements state.Store.
func (s *store) Delete(ctx context.Context, r *state.DeleteRequest) error {
	var response *http.Response
	ctx, attempts := azureclient.WatchRetries(ctx, s.settings.RetryCount)
	err := s.libraryStore.Delete(policy.WithCaptureResponse(ctx, &response), r)
	return attempts.Result(conflict(err, response, r.HasETag()))
}

// conflict returns an ETagError if the response reports a conflict that the driver does not know. Otherwise it returns err.
func conflict(err error, response *http.Response, hasETag bool) error {
	if response == nil {
		return err
	}
	if code := response.Header.Get("X-Ms-Error-Code"); code == "BlobAlreadyExists" || code == "BlobNotFound" && hasETag {
		return state.NewETagError(state.ETagMismatch, nil)
	}
	return err
}

// ReportsConflicts tells the building block that each conflict is an ETagError.
func (*store) ReportsConflicts() {}
