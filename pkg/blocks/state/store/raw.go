package store

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"strconv"
	"time"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// This file reads and writes rows by their whole keys, without encryption.

// rawRead is the read of the row at a position of the caller's list.
type rawRead struct {
	contrib.GetRequest
	position int
}

// ReadRaw reads the rows that have these keys and partitions, with strong consistency. A missing row is nil.
func (s *Store) ReadRaw(ctx context.Context, keys []driver.Row) ([]*driver.Row, error) {
	return s.readRawWith(ctx, keys, nil)
}

// readRawWith is ReadRaw with more metadata for the driver.
func (s *Store) readRawWith(ctx context.Context, keys []driver.Row, metadata map[string]string) ([]*driver.Row, error) {
	shared := map[string]string{stateapi.AskExpiryKey: "true"}
	maps.Copy(shared, metadata)
	reads := make([]rawRead, len(keys))
	for i := range keys {
		request := contrib.GetRequest{Key: keys[i].Key, Metadata: shared, Options: contrib.GetStateOption{Consistency: contrib.Strong}}
		if keys[i].Partition != "" {
			request.Metadata = maps.Clone(shared)
			request.Metadata["partitionKey"] = keys[i].Partition
		}
		reads[i] = rawRead{request, i}
	}
	found := make([]*driver.Row, len(keys))
	// A response names only its key, and one key can be in several partitions.
	for _, round := range driver.BatchRounds(reads) {
		requests := make([]contrib.GetRequest, len(round))
		position := make(map[string]int, len(round))
		for i, read := range round {
			requests[i] = read.GetRequest
			position[read.Key] = read.position
		}
		responses, err := s.ReadAll(ctx, s.getAllOrNone, requests, actorParallelism, math.MaxInt)
		if err != nil {
			return nil, err
		}
		for _, r := range responses {
			i, requested := position[r.Key]
			if exists := r.Data != nil || Deref(r.ETag) != ""; !requested || !exists {
				continue
			}
			if found[i], err = rowOf(&r, keys[i].Partition); err != nil {
				return nil, stateerr.BulkGet(s.Name, err)
			}
		}
	}
	return found, nil
}

func rowOf(r *contrib.BulkGetResponse, partition string) (row *driver.Row, err error) {
	// A value of unknown type counts as bytes, because an import may reformat JSON, and an app may depend on its form.
	row = &driver.Row{Key: r.Key, Partition: partition, Value: r.Data, ETag: Deref(r.ETag), JSON: Deref(r.ContentType) == driver.JSONType}
	if text := r.Metadata[contrib.GetRespMetaKeyTTLExpireTime]; text != "" {
		if row.Expires, err = time.Parse(time.RFC3339, text); err != nil {
			return nil, fmt.Errorf("the expiry of the key %.100q: %w", r.Key, err)
		}
	}
	return row, nil
}

// RawSet returns the unconditional write of a row. The store's default time to live does not apply to it.
func (s *Store) RawSet(row *driver.Row) contrib.SetRequest {
	metadata := map[string]string{"ttlInSeconds": "-1"}
	if ttl := row.TTL(); ttl != nil {
		metadata["ttlInSeconds"] = strconv.Itoa(*ttl)
	}
	if row.Partition != "" {
		metadata["partitionKey"] = row.Partition
	}
	set := contrib.SetRequest{Key: row.Key, Value: row.Value, Metadata: s.lifetime(metadata)}
	switch {
	case row.JSON:
		set.Value = json.RawMessage(row.Value)
	case row.Value == nil: // SQL drivers would write NULL
		set.Value = []byte{}
	}
	return set
}

// DeleteRaw deletes the rows that have these keys and partitions, if they exist.
func (s *Store) DeleteRaw(ctx context.Context, rows []driver.Row) error {
	deletes := make([]contrib.DeleteRequest, len(rows))
	for i := range rows {
		deletes[i] = contrib.DeleteRequest{Key: rows[i].Key, Metadata: partitionOf(&rows[i])}
	}
	_, err := WriteAll(ctx, s, OpBulkDelete, deletes, func(ctx context.Context, part []contrib.DeleteRequest) error {
		if len(part) == 1 {
			return s.Driver.Delete(ctx, &part[0])
		}
		return s.Driver.BulkDelete(ctx, part, contrib.BulkStoreOpts{Parallelism: DefaultParallelism})
	})
	if err != nil {
		return stateerr.DeleteBulk(s.Name, err)
	}
	return nil
}

// partitionOf returns the metadata that a request for a row needs.
func partitionOf(row *driver.Row) map[string]string {
	if row.Partition == "" {
		return nil
	}
	return map[string]string{"partitionKey": row.Partition}
}
