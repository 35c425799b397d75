package tablestorage

import (
	"context"
	"encoding/json"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/data/aztables"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/runtime/watchhttp"
)

const (
	// maxPage is the most entities that the service returns at once.
	maxPage = 1000
	// noRowKey is the driver's row key for a key without a prefix in cosmosDbMode. Otherwise that row key is empty.
	noRowKey = "_dapr_empty_row_key_value_"
)

// ScanKeys implements driver.KeyScanner. It reads the app's partition, or the whole table if the keys have no prefix.
func (s store) ScanKeys(ctx context.Context, r driver.ScanRequest) (page driver.ScanPage, _ error) {
	options := &aztables.ListEntitiesOptions{Select: new("PartitionKey,RowKey"), Top: new(int32(min(r.Limit, maxPage)))}
	if partition, _, ok := strings.Cut(r.Prefix, "||"); ok {
		options.Filter = new("PartitionKey eq '" + strings.ReplaceAll(stored(partition), "'", "''") + "'")
	}
	if r.Token != "" {
		var next [2]*string
		if err := json.Unmarshal([]byte(r.Token), &next); err != nil {
			return driver.ScanPage{}, err
		}
		options.NextPartitionKey, options.NextRowKey = next[0], next[1]
	}
	pages := (*clientField.Of(s.StateStore)).NewListEntitiesPager(options)
	response, err := pages.NextPage(watchhttp.Context(ctx))
	if err != nil {
		return driver.ScanPage{}, err
	}
	for _, data := range response.Entities {
		var entity struct{ PartitionKey, RowKey string }
		if err := json.Unmarshal(data, &entity); err != nil {
			return driver.ScanPage{}, err
		}
		name := entity.PartitionKey
		if entity.RowKey != "" && entity.RowKey != noRowKey {
			name += "||" + entity.RowKey
		}
		page.Keys = append(page.Keys, driver.ScannedKey{Name: strings.ReplaceAll(name, "''", "'")}) // See stored.
	}
	if !pages.More() {
		return page, nil
	}
	token, err := json.Marshal([2]*string{response.NextPartitionKey, response.NextRowKey})
	page.Token = string(token)
	return page, err
}
