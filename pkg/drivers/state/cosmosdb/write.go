package cosmosdb

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
	"github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// status returns the HTTP status of a failed call, or 0.
func status(err error) int {
	if e, ok := errors.AsType[*azcore.ResponseError](err); ok {
		return e.StatusCode
	}
	return 0
}

// explain returns the error for a write that the service has responded with the status. err is its own error.
func explain(err error, status int, hasETag bool) error {
	switch {
	case status == http.StatusConflict, status == http.StatusPreconditionFailed, status == http.StatusNotFound && hasETag:
		return state.NewETagError(state.ETagMismatch, err)
	case status == http.StatusRequestEntityTooLarge:
		return driver.KeyErrorf("a key with its value, and a whole transaction, must have at most 2 MB")
	}
	return err
}

// Set implements state.Store.
func (s *store) Set(ctx context.Context, r *state.SetRequest) error {
	partition, err := partitionOf(r.Key, r.Metadata)
	if err != nil {
		return err
	}
	item, err := s.encode(r, partition)
	if err != nil {
		return err
	}
	in, options := azcosmos.NewPartitionKeyString(partition), itemOptions(r.Options.Consistency)
	ctx, attempts := watch(ctx)
	switch {
	case r.HasETag():
		options.IfMatchEtag = (*azcore.ETag)(r.ETag)
		_, err = s.container.ReplaceItem(ctx, in, r.Key, item, options)
	case r.Options.Concurrency == state.FirstWrite:
		_, err = s.container.CreateItem(ctx, in, item, options)
		if status(err) == http.StatusConflict && s.removeExpired(ctx, r.Key, partition) {
			_, err = s.container.CreateItem(ctx, in, item, options)
		}
	default:
		_, err = s.container.UpsertItem(ctx, in, item, options)
	}
	return attempts.Result(explain(err, status(err), r.HasETag()))
}

// Delete implements state.Store.
func (s *store) Delete(ctx context.Context, r *state.DeleteRequest) error {
	partition, err := partitionOf(r.Key, r.Metadata)
	if err != nil {
		return err
	}
	options := itemOptions(r.Options.Consistency)
	options.IfMatchEtag = (*azcore.ETag)(r.ETag)
	ctx, attempts := watch(ctx)
	_, err = s.container.DeleteItem(ctx, azcosmos.NewPartitionKeyString(partition), r.Key, options)
	if status(err) == http.StatusNotFound && !r.HasETag() {
		return nil
	}
	return attempts.Result(explain(err, status(err), r.HasETag()))
}

// Multi implements state.TransactionalStore.
func (s *store) Multi(ctx context.Context, r *state.TransactionalStateRequest) error {
	partition, err := partitionOfAll(r)
	if err != nil {
		return err
	}
	ctx, attempts := watch(ctx)
	return attempts.Result(s.transact(ctx, slices.Clone(r.Operations), partition))
}

func (s *store) transact(ctx context.Context, operations []state.TransactionalStateOperation, partition string) error {
	for len(operations) > 0 {
		batch, err := s.batch(operations, partition)
		if err != nil {
			return err
		}
		response, err := s.container.ExecuteTransactionalBatch(ctx, batch, nil)
		if err != nil {
			return explain(err, status(err), false)
		}
		failed := slices.IndexFunc(response.OperationResults, func(r azcosmos.TransactionalBatchResult) bool {
			return r.StatusCode >= http.StatusBadRequest && r.StatusCode != http.StatusFailedDependency
		})
		if failed < 0 {
			if !response.Success {
				return errors.New("the service has refused the transaction")
			}
			break
		}
		code := int(response.OperationResults[failed].StatusCode)
		if code == http.StatusConflict && s.removeExpired(ctx, operations[failed].GetKey(), partition) {
			continue
		}
		if remove, ok := operations[failed].(state.DeleteRequest); !ok || remove.HasETag() || code != http.StatusNotFound {
			return explain(fmt.Errorf("the operation for key %q has the status %d", operations[failed].GetKey(), code), code, true)
		}
		operations = slices.Delete(operations, failed, failed+1) // nothing to delete; the service has undone the others
	}
	return nil
}

// partitionOfAll returns the partition key of a transaction.
func partitionOfAll(r *state.TransactionalStateRequest) (partition string, err error) {
	if _, named := r.Metadata["partitionKey"]; named {
		return partitionOf("", r.Metadata)
	}
	for i, o := range r.Operations {
		own, err := partitionOf(o.GetKey(), o.GetMetadata())
		if err != nil {
			return "", err
		}
		if i > 0 && own != partition {
			return "", driver.KeyErrorf("all keys of a transaction must be in one partition: set the metadata partitionKey, for the transaction and for reads")
		}
		partition = own
	}
	return partition, nil
}

func (s *store) batch(operations []state.TransactionalStateOperation, partition string) (azcosmos.TransactionalBatch, error) {
	batch := s.container.NewTransactionalBatch(azcosmos.NewPartitionKeyString(partition))
	for _, o := range operations {
		// The client puts the ID into JSON as it is. CheckKey refuses the other characters that need an escape.
		id := strings.ReplaceAll(o.GetKey(), `"`, `\"`)
		switch o := o.(type) {
		case state.DeleteRequest:
			batch.DeleteItem(id, &azcosmos.TransactionalBatchItemOptions{IfMatchETag: (*azcore.ETag)(o.ETag)})
		case state.SetRequest:
			item, err := s.encode(&o, partition)
			switch {
			case err != nil:
				return batch, err
			case o.HasETag():
				batch.ReplaceItem(id, item, &azcosmos.TransactionalBatchItemOptions{IfMatchETag: (*azcore.ETag)(o.ETag)})
			case o.Options.Concurrency == state.FirstWrite:
				batch.CreateItem(item, nil)
			default:
				batch.UpsertItem(item, nil)
			}
		}
	}
	return batch, nil
}

// CheckWrite implements driver.WriteChecker.
func (s *store) CheckWrite(_ context.Context, r *state.SetRequest) error {
	partition, err := partitionOf(r.Key, r.Metadata)
	if err != nil {
		return err
	}
	item, err := s.encode(r, partition)
	if len(item) > maxDocument {
		return driver.KeyErrorf("a document must have at most 2 MB, and this one has %d bytes; binary values count in base64", len(item))
	}
	return err
}
