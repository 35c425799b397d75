package dynamodb

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// What a batch cannot do goes into single requests: writes with a condition, the entries that the service leaves
// unprocessed, and those of a batch that it refuses.

// BatchLimits implements driver.BatchLimiter with the limits of the service.
func (*store) BatchLimits() driver.BatchLimits {
	return driver.BatchLimits{Reads: 100, Writes: 25, Parallel: 8}
}

// isRefused reports whether single requests can work where a batch has failed. Batches need permissions of their own,
// which Dapr does not, and one invalid entry fails all.
func isRefused(err error) bool { return hasCode(err, "AccessDeniedException", "ValidationException") }

func hasCode(err error, codes ...string) bool {
	var coded interface{ ErrorCode() string }
	return errors.As(err, &coded) && slices.Contains(codes, coded.ErrorCode())
}

// textOf returns an attribute that is a string, or "".
func textOf(attribute types.AttributeValue) string {
	if s, ok := attribute.(*types.AttributeValueMemberS); ok {
		return s.Value
	}
	return ""
}

// BulkGet implements state.BulkStore. It leaves out keys without a value.
func (s *store) BulkGet(ctx context.Context, r []state.GetRequest, o state.BulkGetOpts) ([]state.BulkGetResponse, error) {
	var asked types.KeysAndAttributes
	for i := range r {
		asked.Keys = append(asked.Keys, s.key(r[i].Key))
		if r[i].Options.Consistency == state.Strong {
			asked.ConsistentRead = new(true)
		}
	}
	resp, err := s.client.BatchGetItem(ctx, &dynamodb.BatchGetItemInput{RequestItems: map[string]types.KeysAndAttributes{s.table: asked}})
	if isRefused(err) {
		return state.DoBulkGet(ctx, r, o, s.Get)
	}
	if err != nil {
		return nil, err
	}
	var found []state.BulkGetResponse
	left := make(map[string]bool)
	for _, items := range resp.Responses { // the table can have another name here if the setting is an ARN
		for _, item := range items {
			response, known := s.decode(item)
			if left[response.Key] = !known; known {
				found = append(found, response)
			}
		}
	}
	for _, unprocessed := range resp.UnprocessedKeys {
		for _, key := range unprocessed.Keys {
			left[textOf(key[s.keyName])] = true
		}
	}
	rest, err := state.DoBulkGet(ctx, slices.DeleteFunc(slices.Clone(r), func(r state.GetRequest) bool { return !left[r.Key] }), o, s.Get)
	return append(found, rest...), err
}

// decode reads an item in the form that Set writes. Get decides about all others.
func (s *store) decode(item attributes) (r state.BulkGetResponse, known bool) {
	r.Key = textOf(item[s.keyName])
	if expiry, expires := item[s.ttlName]; expires {
		number, isNumber := expiry.(*types.AttributeValueMemberN)
		if !isNumber {
			return r, false
		}
		seconds, err := strconv.ParseInt(number.Value, 10, 64)
		if err != nil || seconds <= time.Now().Unix() {
			return r, err == nil
		}
		r.Metadata = map[string]string{state.GetRespMetaKeyTTLExpireTime: time.Unix(seconds, 0).UTC().Format(time.RFC3339)}
	}
	r.ETag = new(textOf(item["etag"]))
	switch value := item["value"].(type) {
	case *types.AttributeValueMemberS:
		r.Data = []byte(value.Value)
	case *types.AttributeValueMemberB:
		r.Data = value.Value
	default:
		return r, false
	}
	return r, true
}

// BulkSet implements state.BulkStore. No key may come twice.
func (s *store) BulkSet(ctx context.Context, r []state.SetRequest, o state.BulkStoreOpts) error {
	writes := make(map[string]types.WriteRequest)
	for i := range r {
		if item, err := s.item(&r[i]); err == nil && s.condition(r[i]).text == nil {
			writes[r[i].Key] = types.WriteRequest{PutRequest: &types.PutRequest{Item: item}}
		}
	}
	written, err := s.writeBatch(ctx, writes)
	if err != nil {
		return err
	}
	return state.DoBulkSetDelete(ctx, slices.DeleteFunc(slices.Clone(r), func(r state.SetRequest) bool { return written[r.Key] }), s.Set, o)
}

// BulkDelete implements state.BulkStore. No key may come twice.
func (s *store) BulkDelete(ctx context.Context, r []state.DeleteRequest, o state.BulkStoreOpts) error {
	writes := make(map[string]types.WriteRequest)
	for i := range r {
		if !r[i].HasETag() {
			writes[r[i].Key] = types.WriteRequest{DeleteRequest: &types.DeleteRequest{Key: s.key(r[i].Key)}}
		}
	}
	written, err := s.writeBatch(ctx, writes)
	if err != nil {
		return err
	}
	return state.DoBulkSetDelete(ctx, slices.DeleteFunc(slices.Clone(r), func(r state.DeleteRequest) bool { return written[r.Key] }), s.Delete, o)
}

// writeBatch sends the writes of keys, and returns the keys that are done.
func (s *store) writeBatch(ctx context.Context, writes map[string]types.WriteRequest) (map[string]bool, error) {
	written := make(map[string]bool, len(writes))
	if len(writes) < 2 {
		return written, nil
	}
	var requests []types.WriteRequest
	for _, write := range writes {
		requests = append(requests, write)
	}
	response, err := s.client.BatchWriteItem(ctx, &dynamodb.BatchWriteItemInput{RequestItems: map[string][]types.WriteRequest{s.table: requests}})
	if isRefused(err) {
		return written, nil
	}
	if err != nil {
		return nil, err
	}
	for key := range writes {
		written[key] = true
	}
	for _, unprocessed := range response.UnprocessedItems {
		for _, write := range unprocessed {
			if write.PutRequest != nil {
				delete(written, textOf(write.PutRequest.Item[s.keyName]))
			}
			if write.DeleteRequest != nil {
				delete(written, textOf(write.DeleteRequest.Key[s.keyName]))
			}
		}
	}
	return written, nil
}
