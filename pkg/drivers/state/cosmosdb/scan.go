package cosmosdb

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

const selectKeys = "SELECT d.id, d.partitionKey, d.ttl, d._ts FROM d WHERE STARTSWITH(d.id, @prefix)"

// ScanKeys implements driver.KeyScanner. It queries all partitions, with the consistency of the account.
func (s *store) ScanKeys(ctx context.Context, r driver.ScanRequest) (page driver.ScanPage, _ error) {
	options := &azcosmos.QueryOptions{
		QueryParameters: []azcosmos.QueryParameter{{Name: "@prefix", Value: r.Prefix}}, PageSizeHint: int32(min(r.Limit, maxPage)),
	}
	if r.Token != "" {
		options.ContinuationToken = &r.Token
	}
	response, err := s.container.NewQueryItemsPager(selectKeys, everyPartition(), options).NextPage(ctx)
	if err != nil {
		return driver.ScanPage{}, err
	}
	for _, item := range response.Items {
		var d document
		if err := json.Unmarshal(item, &d); err != nil {
			return driver.ScanPage{}, fmt.Errorf("the document %q is not that of a state store: %w", d.Key, err)
		}
		if s.isExpired(&d) {
			continue
		}
		key := driver.ScannedKey{Name: d.Key}
		if d.Partition != d.Key {
			key.Partition = d.Partition
		}
		page.Keys = append(page.Keys, key)
	}
	if response.ContinuationToken != nil {
		page.Token = *response.ContinuationToken
	}
	return page, nil
}
