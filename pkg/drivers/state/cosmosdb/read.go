package cosmosdb

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// itemOptions returns the options for a consistency. A request can only ask for less than the account has, so a strong
// one asks for nothing.
func itemOptions(consistency string) *azcosmos.ItemOptions {
	if consistency == state.Eventual {
		return &azcosmos.ItemOptions{ConsistencyLevel: new(azcosmos.ConsistencyLevelEventual)}
	}
	return new(azcosmos.ItemOptions)
}

// Get implements state.Store.
func (s *store) Get(ctx context.Context, r *state.GetRequest) (*state.GetResponse, error) {
	partition, err := partitionOf(r.Key, r.Metadata)
	if err != nil {
		return nil, err
	}
	response, err := s.container.ReadItem(ctx, azcosmos.NewPartitionKeyString(partition), r.Key, itemOptions(r.Options.Consistency))
	if status(err) == http.StatusNotFound {
		return &state.GetResponse{}, nil
	}
	if err != nil {
		return nil, err
	}
	var d document
	if err := json.Unmarshal(response.Value, &d); err != nil {
		return nil, err
	}
	if s.isExpired(&d) {
		return &state.GetResponse{}, nil
	}
	data, err := d.data()
	return &state.GetResponse{Data: data, ETag: &d.ETag, Metadata: s.metadataOf(d, r)}, err
}

// BulkGet implements state.BulkStore. For several keys, it searches all partitions, and prefers the
// document that Get would find. It leaves out keys without a value.
//
// Exports and imports, which ask for the expiry, must not take the document of another partition for the requested one.
func (s *store) BulkGet(ctx context.Context, r []state.GetRequest, o state.BulkGetOpts) ([]state.BulkGetResponse, error) {
	exact := len(r) > 0 && r[0].Metadata[stateapi.AskExpiryKey] != ""
	if len(r) == 1 && !exact {
		return state.DoBulkGet(ctx, r, o, s.Get)
	}
	keys := make([]string, len(r))
	for i := range r {
		keys[i] = r[i].Key
	}
	found, err := s.find(ctx, keys)
	if err != nil {
		return nil, err
	}
	var items []state.BulkGetResponse
	for _, request := range r {
		documents := found[request.Key]
		partition, _ := partitionOf(request.Key, request.Metadata) // another partition can have a key that names none
		own := slices.IndexFunc(documents, func(d document) bool { return d.Partition == partition })
		if own < 0 && exact && partition == request.Key { // ScanKeys cannot name an empty partition key.
			own = slices.IndexFunc(documents, func(d document) bool { return d.Partition == "" })
		}
		if len(documents) == 0 || own < 0 && exact {
			continue
		}
		d := documents[max(0, own)]
		item := state.BulkGetResponse{Key: d.Key, ETag: &d.ETag, Metadata: s.metadataOf(d, &request), ContentType: d.contentType()}
		if item.Data, err = d.data(); err != nil {
			item.Error = err.Error()
		}
		items = append(items, item)
	}
	return items, nil
}

// find returns the documents of the keys in all partitions.
func (s *store) find(ctx context.Context, keys []string) (map[string][]document, error) {
	pages := s.container.NewQueryItemsPager("SELECT * FROM d WHERE ARRAY_CONTAINS(@keys, d.id)", everyPartition(),
		&azcosmos.QueryOptions{QueryParameters: []azcosmos.QueryParameter{{Name: "@keys", Value: keys}}})
	found := make(map[string][]document)
	for pages.More() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, err
		}
		for _, item := range page.Items {
			var d document
			if err := json.Unmarshal(item, &d); err != nil {
				return nil, err
			}
			if !s.isExpired(&d) {
				found[d.Key] = append(found[d.Key], d)
			}
		}
	}
	return found, nil
}
