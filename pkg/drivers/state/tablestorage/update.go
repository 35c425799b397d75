package tablestorage

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/aztables"
	"github.com/dapr/components-contrib/state"
)

// update saves an encoded value with an etag. The driver's Set begins with an insert, which would bring back a key that
// has just been deleted.
func (s store) update(ctx context.Context, r *state.SetRequest) error {
	partition, row, hasPrefix := strings.Cut(stored(r.Key), "||")
	if !hasPrefix && *cosmosModeField.Of(s.StateStore) {
		row = noRowKey
	}
	entity, err := json.Marshal(map[string]string{"PartitionKey": partition, "RowKey": row, "Value": string(r.Value.([]byte))})
	if err != nil {
		return err
	}
	client := *clientField.Of(s.StateStore)
	_, err = client.UpdateEntity(ctx, entity, &aztables.UpdateEntityOptions{IfMatch: (*azcore.ETag)(r.ETag), UpdateMode: aztables.UpdateModeReplace})
	if e, ok := errors.AsType[*azcore.ResponseError](err); ok && (e.StatusCode == http.StatusNotFound || e.StatusCode == http.StatusPreconditionFailed) {
		return state.NewETagError(state.ETagMismatch, err)
	}
	return err
}
