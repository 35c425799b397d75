package redis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/dapr/components-contrib/state"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

var errForeign = errors.New("another program wrote it")

// Get implements state.Store.
func (s *Store) Get(ctx context.Context, r *state.GetRequest) (*state.GetResponse, error) {
	if partition := r.Metadata["partitionKey"]; partition != "" { // an actor reads before it writes
		if err := s.probeShards(ctx, partition); err != nil {
			return nil, err
		}
	}
	if s.pipeline != nil && !s.wantsJSON(r) && r.Metadata[stateapi.AskExpiryKey] == "" {
		found, err := s.pipeline.get(ctx, r.Key)
		_, refused := rueidis.IsRedisErr(err)        // it is if the key has no hash but a string, for example
		interrupted := errors.Is(err, net.ErrClosed) // a refused write closes the shared connection
		if !refused && !interrupted {
			return found, err
		}
	}
	read := s.readAll(ctx, []state.GetRequest{*r})[0]
	return read.found, read.err
}

// BulkGet implements state.BulkStore with one pipeline, and one more for each other format of the values.
func (s *Store) BulkGet(ctx context.Context, r []state.GetRequest, _ state.BulkGetOpts) ([]state.BulkGetResponse, error) {
	responses := make([]state.BulkGetResponse, len(r))
	for i, read := range s.readAll(ctx, r) {
		responses[i].Key = r[i].Key
		if r[i].Metadata[driver.SkipForeign] != "" && (isOtherFormat(read.err) || errors.Is(read.err, errForeign)) {
			continue
		}
		if read.err != nil {
			responses[i].Error = read.err.Error()
			continue
		}
		responses[i].Data, responses[i].ETag, responses[i].Metadata = read.found.Data, read.found.ETag, read.found.Metadata
		responses[i].ContentType = read.found.ContentType
	}
	return responses, nil
}

func (s *Store) wantsJSON(r *state.GetRequest) bool { return s.hasJSON && isJSON(r.Metadata) }

// format adds the read of a key to a pipeline, and returns the function that decodes the response.
type format func(ctx context.Context, pipe redis.Pipeliner, key string) func() (*state.GetResponse, error)

// formats returns the formats that the value may have, the likely one first.
func (s *Store) formats(r *state.GetRequest) []format {
	switch {
	case s.wantsJSON(r):
		return []format{asDocument, asHash, asString}
	case s.hasJSON:
		return []format{asHash, asDocument, asString}
	}
	return []format{asHash, asString}
}

// reading is the read of one key.
type reading struct {
	formats []format // those that are left to try
	decode  func() (*state.GetResponse, error)
	left    *redis.DurationCmd // nil unless the request asks when the value expires

	found *state.GetResponse
	err   error
}

// readAll returns a reading with found or err for each request.
func (s *Store) readAll(ctx context.Context, requests []state.GetRequest) []reading {
	reads := make([]reading, len(requests))
	open := make([]int, len(requests))
	for i := range requests {
		open[i] = i
		reads[i].formats = s.formats(&requests[i])
	}
	for len(open) > 0 {
		pipe := s.client.Pipeline()
		for _, i := range open {
			reads[i].decode = reads[i].formats[0](ctx, pipe, requests[i].Key)
			if requests[i].Metadata[stateapi.AskExpiryKey] != "" {
				reads[i].left = pipe.PTTL(ctx, requests[i].Key)
			}
		}
		redisclient.Exec(ctx, pipe)
		var again []int
		for _, i := range open {
			read := &reads[i]
			read.formats = read.formats[1:]
			read.found, read.err = read.result()
			if isOtherFormat(read.err) && len(read.formats) > 0 {
				again = append(again, i)
			}
		}
		open = again
	}
	return reads
}

func (r *reading) result() (*state.GetResponse, error) {
	found, err := r.decode()
	switch {
	case errors.Is(err, redis.Nil):
		return new(state.GetResponse), nil
	case err != nil || r.left == nil:
		return found, err
	}
	const missing = -2
	switch left, err := r.left.Result(); {
	case err != nil:
		return nil, fmt.Errorf("redis: read the time to live: %w", err)
	case left == missing: // it has just expired, and must not look like a value that stays
		return new(state.GetResponse), nil
	case left >= 0:
		found.Metadata = stateapi.ExpiryIn(left)
	}
	return found, nil
}

// isOtherFormat knows the error of the module for JSON too, which has no code.
func isOtherFormat(err error) bool {
	return isResponse(err) && (redis.HasErrorPrefix(err, "WRONGTYPE") || strings.Contains(err.Error(), "wrong Redis type"))
}

func asHash(ctx context.Context, pipe redis.Pipeliner, key string) func() (*state.GetResponse, error) {
	command := pipe.HGetAll(ctx, key)
	return func() (*state.GetResponse, error) {
		fields, err := command.Result()
		if err != nil {
			return nil, err
		}
		return fromHash(key, fields)
	}
}

func fromHash(key string, fields map[string]string) (*state.GetResponse, error) {
	if len(fields) == 0 {
		return new(state.GetResponse), nil
	}
	data, ok := fields["data"]
	version, versioned := fields["version"]
	if !ok || !versioned {
		return nil, fmt.Errorf("redis: the hash %s has no fields data and version: %w", key, errForeign)
	}
	return &state.GetResponse{Data: []byte(data), ETag: &version}, nil
}

// asString reads what other programs have written. Such a value has no etag.
func asString(ctx context.Context, pipe redis.Pipeliner, key string) func() (*state.GetResponse, error) {
	command := pipe.Get(ctx, key)
	return func() (*state.GetResponse, error) {
		data, err := command.Bytes()
		return &state.GetResponse{Data: data}, err
	}
}

func asDocument(ctx context.Context, pipe redis.Pipeliner, key string) func() (*state.GetResponse, error) {
	command := pipe.Do(ctx, "JSON.GET", key)
	return func() (*state.GetResponse, error) {
		text, err := command.Text()
		if err != nil {
			return nil, err
		}
		var document struct {
			Data    json.RawMessage `json:"data"`
			Version json.Number     `json:"version"`
		}
		if err := json.Unmarshal([]byte(text), &document); err != nil {
			return nil, fmt.Errorf("redis: the document %s is not an object with data and version: %w: %w", key, errForeign, err)
		}
		found := &state.GetResponse{Data: document.Data, ContentType: new(driver.JSONType)}
		if document.Version != "" {
			found.ETag = new(document.Version.String())
		}
		return found, nil
	}
}
