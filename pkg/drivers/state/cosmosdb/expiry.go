package cosmosdb

import (
	"context"
	"encoding/json"
	"net/http"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// The service ignores the time to live of a document unless its container has one. The store then skips expired
// documents itself.

// isExpired reports whether a document that the service has returned counts as deleted.
func (s *store) isExpired(d *document) bool {
	at, expires := d.expiry()
	return expires && s.keepsExpired.Load() && !time.Now().Before(at)
}

// removeExpired deletes the document that a first-write has met, if it has expired. It reports whether the key is free.
func (s *store) removeExpired(ctx context.Context, key, partition string) bool {
	if !s.keepsExpired.Load() {
		return false
	}
	in := azcosmos.NewPartitionKeyString(partition)
	response, err := s.container.ReadItem(ctx, in, key, nil)
	var d document
	if err != nil || json.Unmarshal(response.Value, &d) != nil || !s.isExpired(&d) {
		return false
	}
	_, err = s.container.DeleteItem(ctx, in, key, &azcosmos.ItemOptions{IfMatchEtag: new(azcore.ETag(d.ETag))})
	return err == nil || status(err) == http.StatusNotFound
}

// metadataOf returns the metadata of a read. A request that asks for the expiry also gets the one that the document
// inherits from its container.
func (s *store) metadataOf(d document, r *state.GetRequest) map[string]string {
	if inherited := s.defaultTTL.Load(); inherited != nil && d.TTL == nil && r.Metadata[stateapi.AskExpiryKey] != "" {
		d.TTL = new(int64(*inherited))
	}
	return d.metadata()
}
